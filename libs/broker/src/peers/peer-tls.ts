import { TlsDialer, type TlsGuardDependencies, type TlsOptions } from "@quorate/tls";
import { tlsOptionsOf, type TlsFlags } from "@quorate/service";
import { usesGeneratedCertificates, type PeerOptions } from "./peer-options";

export const PEER_FLAGS: TlsFlags = {
  cert: "--peer-cert-file",
  key: "--peer-key-file",
  trustedCa: "--peer-trusted-ca-file",
  crl: "--peer-crl-file",
};
export const PEER_CLIENT_FLAGS: TlsFlags = {
  ...PEER_FLAGS,
  cert: "--peer-client-cert-file",
  key: "--peer-client-key-file",
};

/** Returns how a member accepts encrypted connections of other members, or `undefined` without a certificate. */
export function peerTlsOf(options: PeerOptions): TlsOptions | undefined {
  const { tlsMinVersion = "TLS1.2", tlsMaxVersion = "TLS1.3", cipherSuites } = options;
  const shared = { tlsMinVersion, tlsMaxVersion, cipherSuites };
  // Nobody checks a generated certificate. So it is never written to a file, and needs no names.
  if (usesGeneratedCertificates(options))
    return tlsOptionsOf({ ...shared, autoTls: true, clientCertAuth: false });
  const accepted = tlsOptionsOf({
    ...shared,
    certFile: options.peerCertFile,
    keyFile: options.peerKeyFile,
    trustedCaFile: options.peerTrustedCaFile,
    clientCertAuth: options.peerClientCertAuth === true,
    clientCrlFile: options.peerCrlFile,
  });
  const { peerCertAllowedCn: commonNames, peerCertAllowedHostname: hostnames } = options;
  return (
    accepted && {
      ...accepted,
      files: { ...accepted.files, flags: PEER_FLAGS },
      allowedNames: { commonNames, hostnames },
    }
  );
}

/**
 * Returns how a member connects to the others. etcd checks names and revocations only of who connects. Here they count for both sides,
 * because brokers trust each other whoever has connected.
 *
 * @throws {TlsFilesError}
 */
export function peerDialerOf(
  options: PeerOptions,
  dependencies: Omit<TlsGuardDependencies, "now"> = {},
): TlsDialer {
  const {
    peerClientCertFile: cert,
    peerClientKeyFile: key,
    peerTrustedCaFile: trustedCa,
    peerCrlFile: crl,
  } = options;
  const { peerCertAllowedCn: commonNames, peerCertAllowedHostname: hostnames } = options;
  const accepted = peerTlsOf(options);
  const isGenerated = usesGeneratedCertificates(options);
  const hasClientPair = cert !== undefined && key !== undefined;
  return new TlsDialer(
    {
      ...accepted,
      ...(hasClientPair && { pair: undefined }),
      files: {
        ...accepted?.files,
        ...(!isGenerated && { trustedCa, crl }),
        ...(hasClientPair ? { cert, key, flags: PEER_CLIENT_FLAGS } : { flags: PEER_FLAGS }),
      },
      allowedNames: { commonNames, hostnames },
      expects: isGenerated ? "anybody" : "member",
    },
    dependencies,
  );
}
