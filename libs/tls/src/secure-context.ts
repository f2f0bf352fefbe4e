import {
  createSecureContext,
  DEFAULT_CIPHERS,
  type SecureContext,
  type SecureContextOptions,
} from "node:tls";

/**
 * Whether the TLS library has security levels. Bun has BoringSSL, which has none and throws if it is given
 * one.
 */
const HAS_SECURITY_LEVELS = process.versions["boringssl"] === undefined;

/** Returns a context that accepts the CAs and key sizes that etcd accepts. */
export function createEtcdSecureContext(options: SecureContextOptions): SecureContext {
  const { ciphers = DEFAULT_CIPHERS, ca } = options;
  // Node refuses a level in a list that has only suites of TLS 1.3.
  const takesLevel = HAS_SECURITY_LEVELS && ciphers.split(":").some((name) => !name.startsWith("TLS_"));
  return createSecureContext({
    ...options,
    // Level 1 has Go's limits: RSA keys from 1024 bits on, and no signatures with SHA-1.
    ciphers: takesLevel ? `${ciphers}:@SECLEVEL=1` : ciphers,
    // A chain may end at any trusted certificate, also an intermediate CA. Its parent and its siblings stay
    // untrusted.
    ...(ca !== undefined && { allowPartialTrustChain: true }),
  });
}
