package dev.kraftlet.ssl;

import java.util.HashSet;
import java.util.Set;

/** The certificates that kraftlet's signer has issued to one subject or one pod until some time. */
final class RevokedGroup {
    /** The digits of a serial number that name the pod (src/pki/serial.rs). The time of issue follows them. */
    static final int POD_DIGITS = 12;
    private static final int TIME_DIGITS = 12;
    private static final int STAMPED_DIGITS = 40;
    private static final String STAMP_MARK = "6b";
    /** The signer dates a certificate back by five minutes at most, to a whole second. */
    private static final long MAX_BACKDATED_MS = 301_000;

    /** The number by which kraftlet lists this group. */
    final String id;
    /** The serial numbers that are accepted nevertheless. */
    final Set<String> exceptions = new HashSet<>();
    /** The fingerprint of a name; null for every issuer. */
    private final String issuer;
    private final long issuedUntilMs;

    RevokedGroup(String id, String issuer, long issuedUntilMs) {
        this.id = id;
        this.issuer = issuer;
        this.issuedUntilMs = issuedUntilMs;
    }

    /** The caller has compared the subject or the pod. */
    boolean contains(CertificateId leaf) {
        return (issuer == null || issuer.equals(leaf.issuer))
            && !exceptions.contains(leaf.serial)
            && issuedAtMs(leaf) <= issuedUntilMs;
    }

    /** The digits that name the pod; empty if the number is not one of the signer. */
    static String podOf(String serial) {
        return serial.length() == STAMPED_DIGITS && serial.startsWith(STAMP_MARK) ? serial.substring(0, POD_DIGITS) : "";
    }

    /** The start of the validity is earlier than the time of issue, so it is used only if the number has no time. */
    private static long issuedAtMs(CertificateId leaf) {
        long validFrom = leaf.certificate.getNotBefore().getTime();
        if (podOf(leaf.serial).isEmpty()) {
            return validFrom;
        }
        long stamped = Long.parseLong(leaf.serial.substring(POD_DIGITS, POD_DIGITS + TIME_DIGITS), 16);
        return validFrom <= stamped && stamped <= validFrom + MAX_BACKDATED_MS ? stamped : validFrom;
    }
}
