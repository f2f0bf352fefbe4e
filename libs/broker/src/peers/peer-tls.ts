import type { X509Certificate } from "node:crypto";
import { tlsOptionsOf } from "@quorate/options";
import {
  certificatesIn,
  readTlsFiles,
  TlsDialer,
  TlsFilesError,
  type TlsFlags,
  type TlsGuardDependencies,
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
      admitsOnlyServers: refusesClientCertificates(options),
      checksAddress: options.peerSkipClientSanVerification !== true,
    }
  );
}

/** Returns whether members are told from clients by the usage of their certificates. nats-server can't do that, so it takes a relay. */
export function refusesClientCertificates(options: PeerOptions): boolean {
  // With a certificate of its own for dialing, a member looks like a client.
  return options.peerClientCertFile === undefined && trustsClients(options);
}

/** Returns the peer URL at which clients can become members, for the log and `quorate doctor`. */
export function peerWeaknesses(
  options: PeerOptions,
): Readonly<Record<"flag" | "url" | "text" | "remedy", string>>[] {
  const url = options.listenPeerUrls.find((each) => !peerUrlsWithoutCertificates(options).includes(each));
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
  const ofPeers = authoritiesIn(options.peerTrustedCaFile);
  return authoritiesIn(options.trustedCaFile).some((ofClients) =>
    ofPeers.some((ca) => ca.publicKey.equals(ofClients.publicKey) || ofClients.verify(ca.publicKey)),
  );
}

/** Whoever needs the file reports what is wrong with it. */
function authoritiesIn(trustedCa: string | undefined): readonly X509Certificate[] {
  try {
    return (readTlsFiles({ trustedCa }).ca ?? []).flatMap((pem) => certificatesIn(Buffer.from(pem)));
  } catch (error) {
    if (error instanceof TlsFilesError) return [];
    throw error;
  }
}

/**
 * Returns how a member connects to the others. etcd checks names and revocations only of who connects. Here they count for both sides,
 * because brokers trust each other whoever has connected.
 *
 * @throws {TlsFilesError}
 */
export function peerDialerOf(
  options: PeerOptions,
  dependencies: TlsGuardDependencies = {},
  { isShortLived = false } = {},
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
      isShortLived,
      expects: isGenerated ? "anybody" : "member",
    },
    dependencies,
  );
}
