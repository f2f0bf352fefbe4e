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
 * Returns how a member accepts encrypted connections of other members, or `undefined` without a certificate.
 */
export function peerServerTls(options: PeerOptions): TlsOptions | undefined {
  const { tlsMinVersion = "TLS1.2", tlsMaxVersion = "TLS1.3", cipherSuites } = options;
  const shared = { tlsMinVersion, tlsMaxVersion, cipherSuites };
  // Nobody checks a generated certificate. So it is never written to a file, and needs no names.
  if (usesGeneratedCertificates(options))
    return toTlsOptions({ ...shared, autoTls: true, clientCertAuth: false });
  const serverTls = toTlsOptions({
    ...shared,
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
 * Returns whether members are distinguished from clients by the key usage of their certificates. nats-server
 * can't do that, so it needs a relay.
 */
export function refusesClientCertificates(options: PeerOptions): boolean {
  // With a certificate of its own for dialing, a member looks like a client.
  return options.peerClientCertFile === undefined && trustsClients(options);
}

/** Returns the peer URL at which clients can become members, for the log and `quorate doctor`. */
export function peerWeaknesses(
  options: PeerOptions,
): Readonly<Record<"flag" | "url" | "text" | "remedy", string>>[] {
  const url = options.listenPeerUrls.find(
    (candidate) => !peerUrlsWithoutCertificates(options).includes(candidate),
  );
  if (url === undefined || !trustsClients(options) || refusesClientCertificates(options)) return [];
  return [
    {
      flag: "--peer-trusted-ca-file",
      url,
      text: "clients and members have the same CA, so a client can become a member and read all keys",
      remedy: "Name the members with --peer-cert-allowed-cn, or give them a CA of their own.",
    },
  ];
}

/** Returns whether the peers' CAs also vouch for clients, and no list of names keeps those out. */
function trustsClients(options: PeerOptions): boolean {
  if ((options.peerCertAllowedCn ?? options.peerCertAllowedHostname) !== undefined) return false;
  const peerCas = readCaCertificates(options.peerTrustedCaFile);
  return readCaCertificates(options.trustedCaFile).some((clientCa) =>
    peerCas.some((ca) => ca.publicKey.equals(clientCa.publicKey) || clientCa.verify(ca.publicKey)),
  );
}

/**
 * Returns the CA certificates in a file, or none if it is unusable. The code that needs the file reports what
 * is wrong with it.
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
 * Creates the dialer with which a member connects to the others. etcd checks allowed names and revocations
 * only for the side that connects. Here they apply to both sides, because brokers trust each other no matter
 * which one has connected.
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
  const isGenerated = usesGeneratedCertificates(options);
  const hasClientPair = cert !== undefined && key !== undefined;
  return new TlsDialer(
    {
      ...serverTls,
      ...(hasClientPair && { pair: undefined }),
      files: {
        ...serverTls?.files,
        ...(!isGenerated && { trustedCa, crl }),
        ...(hasClientPair ? { cert, key, flags: PEER_CLIENT_FLAGS } : { flags: PEER_FLAGS }),
      },
      allowedNames: { commonNames, hostnames },
      isShortLived,
      expects: isGenerated ? "anybody" : "member",
    },
    dependencies,
  );
}
