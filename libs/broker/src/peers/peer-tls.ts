import type { X509Certificate } from "node:crypto";
import { toTlsOptions } from "@quorate/options";
import {
  parseCertificates,
  readTlsFiles,
  TlsDialer,
  TlsFilesError,
  type TlsFlags,
  type TlsVerifierDependencies,
  type TlsOptions,
} from "@quorate/tls";
import { peerUrlsWithoutCertificates, usesGeneratedCertificates, type PeerOptions } from "./peer-options";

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

/**
 * Returns the TLS options for accepting connections from other members, or `undefined` if this member has no
 * certificate.
 */
export function peerServerTls(options: PeerOptions): TlsOptions | undefined {
  const { tlsMinVersion = "TLS1.2", tlsMaxVersion = "TLS1.3", cipherSuites } = options;
  const protocolOptions = { tlsMinVersion, tlsMaxVersion, cipherSuites };
  // Nobody verifies a generated certificate. So the certificate is never written to a file, and needs no host
  // names.
  if (usesGeneratedCertificates(options))
    return toTlsOptions({ ...protocolOptions, autoTls: true, clientCertAuth: false });
  const serverTls = toTlsOptions({
    ...protocolOptions,
    certFile: options.peerCertFile,
    keyFile: options.peerKeyFile,
    trustedCaFile: options.peerTrustedCaFile,
    clientCertAuth: options.peerClientCertAuth === true,
    clientCrlFile: options.peerCrlFile,
  });
  const { peerCertAllowedCn: commonNames, peerCertAllowedHostname: hostnames } = options;
  return (
    serverTls && {
      ...serverTls,
      files: { ...serverTls.files, flags: PEER_FLAGS },
      allowedNames: { commonNames, hostnames },
      admitsOnlyServers: refusesClientCertificates(options),
      checksAddress: options.peerSkipClientSanVerification !== true,
    }
  );
}

/**
 * Returns whether the peer port must refuse certificates whose key usage marks them as client-only. That is
 * needed if members and clients share a CA. nats-server can't make this check, so the connections must then
 * be relayed.
 */
export function refusesClientCertificates(options: PeerOptions): boolean {
  // The check is impossible with --peer-client-cert-file, because a member then dials with a certificate that
  // looks like a client's.
  return options.peerClientCertFile === undefined && peerCasTrustClients(options);
}

/**
 * Returns a security warning if a client's certificate would be accepted at a peer URL, so that the client
 * could act as a member. The log and `quorate doctor` show the warning.
 */
export function peerWeaknesses(
  options: PeerOptions,
): Readonly<Record<"flag" | "url" | "text" | "remedy", string>>[] {
  const urlRequiringCertificate = options.listenPeerUrls.find(
    (candidate) => !peerUrlsWithoutCertificates(options).includes(candidate),
  );
  if (
    urlRequiringCertificate === undefined ||
    !peerCasTrustClients(options) ||
    refusesClientCertificates(options)
  )
    return [];
  return [
    {
      flag: "--peer-trusted-ca-file",
      url: urlRequiringCertificate,
      text: "clients and members have the same CA, so a client can become a member and read all keys",
      remedy: "Name the members with --peer-cert-allowed-cn, or give them a CA of their own.",
    },
  ];
}

/**
 * Returns whether the peer port trusts client certificates: the peer CAs also sign them, and no list of
 * allowed names excludes them.
 */
function peerCasTrustClients(options: PeerOptions): boolean {
  if ((options.peerCertAllowedCn ?? options.peerCertAllowedHostname) !== undefined) return false;
  const peerCas = readCaCertificates(options.peerTrustedCaFile);
  return readCaCertificates(options.trustedCaFile).some((clientCa) =>
    peerCas.some((ca) => ca.publicKey.equals(clientCa.publicKey) || clientCa.verify(ca.publicKey)),
  );
}

/**
 * Returns the CA certificates in a file, or an empty list if the file is unusable. The error is reported
 * elsewhere, by the code that needs the file.
 */
function readCaCertificates(trustedCa: string | undefined): readonly X509Certificate[] {
  try {
    return (readTlsFiles({ trustedCa }).ca ?? []).flatMap((pem) => parseCertificates(Buffer.from(pem)));
  } catch (error) {
    if (error instanceof TlsFilesError) return [];
    throw error;
  }
}

/**
 * Creates the TLS dialer with which a member connects to other members. etcd checks allowed names and
 * revocations only for the certificate of the side that dials. Here both sides' certificates are checked,
 * because a route gives full access in both directions.
 *
 * @throws {TlsFilesError}
 */
export function createPeerDialer(
  options: PeerOptions,
  dependencies: TlsVerifierDependencies = {},
  { isShortLived = false } = {},
): TlsDialer {
  const {
    peerClientCertFile: cert,
    peerClientKeyFile: key,
    peerTrustedCaFile: trustedCa,
    peerCrlFile: crl,
  } = options;
  const { peerCertAllowedCn: commonNames, peerCertAllowedHostname: hostnames } = options;
  const serverTls = peerServerTls(options);
  const usesGeneratedCertificate = usesGeneratedCertificates(options);
  const hasClientCertAndKey = cert !== undefined && key !== undefined;
  return new TlsDialer(
    {
      ...serverTls,
      ...(hasClientCertAndKey && { pair: undefined }),
      files: {
        ...serverTls?.files,
        ...(!usesGeneratedCertificate && { trustedCa, crl }),
        ...(hasClientCertAndKey ? { cert, key, flags: PEER_CLIENT_FLAGS } : { flags: PEER_FLAGS }),
      },
      allowedNames: { commonNames, hostnames },
      isShortLived,
      expects: usesGeneratedCertificate ? "anybody" : "member",
    },
    dependencies,
  );
}
