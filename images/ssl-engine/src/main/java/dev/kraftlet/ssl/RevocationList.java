package dev.kraftlet.ssl;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import javax.security.auth.x500.X500Principal;

/**
 * The revoked certificates, as kraftlet writes them into the run folder. An instance never changes after it was read.
 *
 * <p>The file has sections. Each is a heading, and then one serial number on each line.
 *
 * <pre>
 * revoked 2                          version 1 has only the heading "issuer"
 * issuer FINGERPRINT                 of the issuer's name as it is encoded in the certificate; * for every issuer
 * name DER                           of a CA with a CRL, in base64; any equal spelling of the name matches
 * pod ID UNTIL                       a {@link RevokedGroup}; the numbers that follow are its exceptions
 * subject ID UNTIL FINGERPRINT NAME  the same; the subject is in base64
 * end
 * </pre>
 */
final class RevocationList {
    static final String FILE_NAME = "revoked.txt";
    static final RevocationList EMPTY = new RevocationList(null);

    private static final Pattern HEADER = Pattern.compile("revoked [12]");
    private static final String ANY_ISSUER = "*";
    private static final Pattern SERIAL = Pattern.compile("[0-9a-f]+");
    /** The run folder has this size. */
    private static final long MAX_BYTES = 16 << 20;

    /** The fingerprint of the file; null if there is none. */
    final String fingerprint;
    private final Map<String, Set<String>> serialsByIssuer = new HashMap<>();
    private final Map<X500Principal, Set<String>> serialsByName = new HashMap<>();
    private final Map<String, List<RevokedGroup>> groupsByPod = new HashMap<>();
    private final Map<String, List<RevokedGroup>> groupsBySubject = new HashMap<>();

    private RevocationList(String fingerprint) {
        this.fingerprint = fingerprint;
    }

    /** Reads the whole file or nothing. */
    static RevocationList read(Path file) throws IOException {
        if (!Files.isRegularFile(file) || Files.size(file) > MAX_BYTES) {
            throw new IOException(file + " is missing, is no file, or is too large");
        }
        byte[] bytes = Files.readAllBytes(file);
        String[] lines = new String(bytes, StandardCharsets.US_ASCII).split("\n");
        if (lines.length < 2 || !HEADER.matcher(lines[0]).matches() || !lines[lines.length - 1].equals("end")) {
            throw new IOException(file + " is incomplete, or has another format version");
        }
        RevocationList list = new RevocationList(ReportFormat.fingerprint(bytes));
        Set<String> serials = null;
        for (int index = 1; index < lines.length - 1; index++) {
            String line = lines[index];
            try {
                if (serials != null && SERIAL.matcher(line).matches()) {
                    serials.add(line);
                } else {
                    serials = list.addSection(line.split(" "));
                }
            } catch (IllegalArgumentException | ArrayIndexOutOfBoundsException invalid) {
                throw new IOException("line " + (index + 1) + " of " + file + " is invalid");
            }
        }
        return list;
    }

    boolean contains(CertificateId id) {
        return hasSerial(id) || groupOf(id) != null;
    }

    boolean hasSerial(CertificateId id) {
        return serialsOf(serialsByIssuer, id.issuer).contains(id.serial)
            || serialsOf(serialsByIssuer, ANY_ISSUER).contains(id.serial)
            || serialsOf(serialsByName, id.certificate.getIssuerX500Principal()).contains(id.serial);
    }

    /** The id of a group that contains the certificate, or null. */
    String groupOf(CertificateId id) {
        List<RevokedGroup> groups =
            new ArrayList<>(groupsByPod.getOrDefault(RevokedGroup.podOf(id.serial), Collections.emptyList()));
        groups.addAll(groupsBySubject.getOrDefault(id.certificate.getSubjectX500Principal().getName(), Collections.emptyList()));
        return groups.stream().filter(group -> group.contains(id)).map(group -> group.id).findFirst().orElse(null);
    }

    /** Returns the set for the serial numbers below the heading. */
    private Set<String> addSection(String[] words) {
        switch (words[0]) {
            case "issuer":
                return serialsByIssuer.computeIfAbsent(words[1], key -> new HashSet<>());
            case "name":
                X500Principal name = new X500Principal(Base64.getDecoder().decode(words[1]));
                return serialsByName.computeIfAbsent(name, key -> new HashSet<>());
            case "pod":
                return addGroup(groupsByPod, words[1], new RevokedGroup(words[1], null, Long.parseLong(words[2])));
            case "subject":
                String subject = new String(Base64.getDecoder().decode(words[4]), StandardCharsets.UTF_8);
                return addGroup(groupsBySubject, subject, new RevokedGroup(words[1], words[3], Long.parseLong(words[2])));
            default:
                throw new IllegalArgumentException();
        }
    }

    private static Set<String> addGroup(Map<String, List<RevokedGroup>> groups, String key, RevokedGroup group) {
        groups.computeIfAbsent(key, unused -> new ArrayList<>()).add(group);
        return group.exceptions;
    }

    private static <K> Set<String> serialsOf(Map<K, Set<String>> sections, K key) {
        return sections.getOrDefault(key, Collections.emptySet());
    }
}
