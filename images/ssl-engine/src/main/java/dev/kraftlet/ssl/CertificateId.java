package dev.kraftlet.ssl;

import java.math.BigInteger;
import java.security.cert.X509Certificate;

/**
 * The issuer and the serial number, which identify a certificate. A fingerprint would not: the holder of a certificate
 * can change the bytes of its ECDSA signature so that it stays valid.
 */
final class CertificateId {
    /** RFC 5280 allows 40 digits. kraftlet cuts longer numbers at the same length. */
    private static final int MAX_SERIAL_DIGITS = 128;
    private static final int MAX_NAME_LENGTH = 256;

    final X509Certificate certificate;
    /** The fingerprint of the issuer's name. */
    final String issuer;
    /** In lower-case hex, without a sign and without leading zeros. */
    final String serial;

    CertificateId(X509Certificate certificate) {
        this.certificate = certificate;
        issuer = ReportFormat.fingerprint(certificate.getIssuerX500Principal().getEncoded());
        String digits = new BigInteger(1, certificate.getSerialNumber().toByteArray()).toString(16);
        serial = digits.substring(0, Math.min(digits.length(), MAX_SERIAL_DIGITS));
    }

    /** A certificate as a JSON object for the reports, or null. */
    static String describe(X509Certificate certificate) {
        if (certificate == null) {
            return "null";
        }
        return "{" + new CertificateId(certificate).jsonFields()
            + ",\"subject\":" + ReportFormat.quoted(certificate.getSubjectX500Principal().getName(), MAX_NAME_LENGTH)
            + ",\"issuer\":" + ReportFormat.quoted(certificate.getIssuerX500Principal().getName(), MAX_NAME_LENGTH)
            + ",\"notBefore\":" + ReportFormat.time(certificate.getNotBefore().getTime())
            + ",\"notAfter\":" + ReportFormat.time(certificate.getNotAfter().getTime()) + "}";
    }

    String jsonFields() {
        return "\"issuerId\":\"" + issuer + "\",\"serial\":\"" + serial + "\"";
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof CertificateId
            && serial.equals(((CertificateId) other).serial)
            && issuer.equals(((CertificateId) other).issuer);
    }

    @Override
    public int hashCode() {
        return serial.hashCode();
    }
}
