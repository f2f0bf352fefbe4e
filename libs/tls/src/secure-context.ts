import {
  createSecureContext,
  DEFAULT_CIPHERS,
  type SecureContext,
  type SecureContextOptions,
} from "node:tls";

/**
 * Whether the TLS library supports OpenSSL's security levels (`@SECLEVEL`). Bun uses BoringSSL, which throws
 * if it is given a security level.
 */
const HAS_SECURITY_LEVELS = process.versions["boringssl"] === undefined;

/** Returns a context that accepts the CAs and key sizes that etcd accepts. */
export function createEtcdSecureContext(options: SecureContextOptions): SecureContext {
  const { ciphers = DEFAULT_CIPHERS, ca } = options;
  // Node rejects `@SECLEVEL` in a cipher list that contains only TLS 1.3 suites.
  const canSetSecurityLevel =
    HAS_SECURITY_LEVELS && ciphers.split(":").some((name) => !name.startsWith("TLS_"));
  return createSecureContext({
    ...options,
    // OpenSSL's security level 1 matches the limits of Go, which etcd uses: RSA keys of at least 1024 bits,
    // and no SHA-1 signatures.
    ciphers: canSetSecurityLevel ? `${ciphers}:@SECLEVEL=1` : ciphers,
    // A chain may end at any trusted certificate, even an intermediate CA. Trusting an intermediate CA
    // doesn't make its parent CA or its sibling CAs trusted.
    ...(ca !== undefined && { allowPartialTrustChain: true }),
  });
}
