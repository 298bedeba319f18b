package dev.kraftlet.ssl;

import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.KeyStoreException;
import java.security.cert.Certificate;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;

/** The certificates of a truststore, and which of them a peer's chain depends on. An instance never changes. */
final class TrustAnchors {
    /** Limits the walk upwards through anchors that have signed each other. */
    private static final int MAX_DEPTH = 4;

    final List<X509Certificate> certificates = new ArrayList<>();
    /** The anchors that another CA has issued, and so can revoke. */
    private final List<CertificateId> revocable = new ArrayList<>();

    /** Java trusts the first certificate of each entry. {@code truststore} is null if the JVM's default trust is used. */
    TrustAnchors(KeyStore truststore) throws KeyStoreException {
        for (String alias : truststore == null ? Collections.<String>emptyList() : Collections.list(truststore.aliases())) {
            Certificate anchor = truststore.getCertificate(alias);
            if (anchor instanceof X509Certificate) {
                certificates.add((X509Certificate) anchor);
            }
        }
        certificates.stream().filter(one -> !isRoot(one)).map(CertificateId::new).forEach(revocable::add);
    }

    /**
     * The anchors to which signatures lead from the leaf, whatever the dates are. A peer can add any certificate to its
     * chain, so one that is not above the leaf does not count.
     */
    Set<X509Certificate> of(List<CertificateId> chain) {
        Set<X509Certificate> found = new LinkedHashSet<>();
        List<X509Certificate> unused = chain.stream().map(id -> id.certificate).collect(Collectors.toList());
        List<X509Certificate> path = new ArrayList<>(unused.subList(0, Math.min(1, unused.size())));
        for (int index = 0; index < path.size(); index++) {
            X509Certificate below = path.get(index);
            unused.remove(below);
            certificates.stream().filter(one -> one.equals(below) || hasSigned(one, below)).forEach(found::add);
            for (X509Certificate sent : unused) {
                if (sent.getBasicConstraints() >= 0 && !path.contains(sent) && hasSigned(sent, below)) {
                    path.add(sent);
                }
            }
        }
        return found;
    }

    /** A revoked anchor without which the chain is not trusted, or null. A peer need not send its anchor. */
    CertificateId revokedAbove(List<CertificateId> chain, RevocationList list) {
        return revocable.stream().anyMatch(list::contains) ? revokedInEach(of(chain), list, MAX_DEPTH) : null;
    }

    /** Null unless each of these anchors is revoked, or is below revoked ones only. */
    private CertificateId revokedInEach(Iterable<X509Certificate> anchors, RevocationList list, int depth) {
        CertificateId revoked = null;
        for (X509Certificate anchor : anchors) {
            if (depth == 0 || isRoot(anchor)) {
                return null;
            }
            revoked = new CertificateId(anchor);
            if (!list.contains(revoked)) {
                revoked = revokedInEach(issuersOf(anchor), list, depth - 1);
            }
            if (revoked == null) {
                return null;
            }
        }
        return revoked;
    }

    private List<X509Certificate> issuersOf(X509Certificate anchor) {
        return certificates.stream().filter(one -> hasSigned(one, anchor)).collect(Collectors.toList());
    }

    private static boolean isRoot(X509Certificate certificate) {
        return certificate.getIssuerX500Principal().equals(certificate.getSubjectX500Principal());
    }

    private static boolean hasSigned(X509Certificate issuer, X509Certificate certificate) {
        if (!certificate.getIssuerX500Principal().equals(issuer.getSubjectX500Principal())) {
            return false;
        }
        try {
            certificate.verify(issuer.getPublicKey());
            return true;
        } catch (GeneralSecurityException otherKey) {
            return false;
        }
    }
}
