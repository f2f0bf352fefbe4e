import * as http from "node:http";
import * as https from "node:https";
import { json } from "node:stream/consumers";
import { hexId } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import type { MemberOptions } from "../options/member-options";
import type { EtcdDirectory } from "./etcd-directory";
import type { EtcdHash } from "./verify-copy";

const HASH_TIMEOUT_MS = 120_000;

/**
 * Asks the etcd that runs in a data directory for its HashKV. The request goes to etcd's peer URL and not to
 * its client URL, because etcd's flags give the peer certificates, but no credentials of a client. Note that
 * etcd 3.4 and 3.5 commit nothing while they compute the hash.
 *
 * @throws {Error} etcd did not respond with a hash.
 */
export async function requestEtcdHash(
  { clusterId, memberId, members }: EtcdDirectory,
  revision: number,
  options: MemberOptions,
): Promise<EtcdHash> {
  const url = new URL("/members/hashkv", members.all.find(({ id }) => id === memberId)?.peerUrls[0]);
  const tlsFilePaths = [
    options.peerClientCertFile ?? options.peerCertFile,
    options.peerClientKeyFile ?? options.peerKeyFile,
    options.peerTrustedCaFile,
  ];
  const [cert, key, ca] = await Promise.all(
    tlsFilePaths.map(async (path) => (path ? readSmallFileAsync(path) : undefined)),
  );
  const body = JSON.stringify({ revision });
  const request = (url.protocol === "https:" ? https : http).request(url, {
    headers: { "X-Etcd-Cluster-ID": hexId(clusterId), "Content-Length": body.length },
    agent: false,
    signal: AbortSignal.timeout(HASH_TIMEOUT_MS),
    // Like Go's TLS, `allowPartialTrustChain` trusts an intermediate CA even if its root is not in the CA
    // file.
    cert,
    key,
    ca,
    allowPartialTrustChain: true,
    // With `--peer-auto-tls`, etcd members generate their own certificates and don't verify each other's.
    rejectUnauthorized: !options.peerAutoTls || cert !== undefined,
  });
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    request.on("response", resolve).on("error", reject).end(body);
  });
  if (response.statusCode !== 200) {
    response.destroy();
    throw new Error(`${url.href} answers with status ${response.statusCode}`);
  }
  const result = (await json(response)) as { readonly hash?: number; readonly compact_revision?: number };
  return { hash: result.hash ?? 0, compactRevision: result.compact_revision ?? 0 };
}
