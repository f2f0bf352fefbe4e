import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { startNatsServer } from "@quorate/testing";
import type { CertificatePair } from "@quorate/tls";
import { newBrokerCredentials } from "@quorate/transport-nats";

import { TestAuthority } from "../../../harness/test-authority";

/**
 * The options of `QuorateClient.connect` for a broker, and a part of the outcome that `connect.mjs` must
 * print.
 */
export type Attempt = readonly [options: object, outcome: string];

export interface Brokers {
  readonly accepted: Readonly<Record<string, Attempt>>;
  readonly refused: Readonly<Record<string, Attempt>>;
  /** The file of the CA that has signed the brokers' certificates. */
  readonly caFile: string;
}

/** Starts a broker for each kind of TLS and login. They run until `stack` is disposed of. */
export async function startBrokers(directory: string, stack: AsyncDisposableStack): Promise<Brokers> {
  let files = 0;
  const fileOf = (text: string): string => {
    const path = join(directory, `secret-${(files += 1)}`);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  };
  const start = async (config: string): Promise<string> => {
    const broker = await startNatsServer({ config });
    stack.defer(() => broker.stop());
    return broker.url;
  };
  const startTls = ({ cert, key }: CertificatePair, more = ""): Promise<string> =>
    start(`tls { cert_file: "${fileOf(cert)}", key_file: "${fileOf(key)}", timeout: 30, ${more} }`);
  const byName = (url: string): string => url.replace("127.0.0.1", "localhost");

  const authority = new TestAuthority("brokers");
  const intermediate = new TestAuthority("intermediate", authority);
  const caFile = fileOf(authority.pair.cert);
  const tls = { trustedCaFile: caFile };
  const otherCa = { trustedCaFile: fileOf(new TestAuthority("others").pair.cert) };
  const client = authority.issue();
  const mutualTls = { ...tls, certFile: fileOf(client.cert), keyFile: fileOf(client.key) };
  const { seed, publicKey } = newBrokerCredentials();
  const elsewhere = authority.issue({ commonName: "elsewhere", hosts: ["elsewhere.test", "127.0.0.2"] });

  const plain = await start("");
  const logins = await start(
    `authorization { users: [{ user: app, password: right }, { nkey: ${publicKey} }] }`,
  );
  const usual = await startTls(authority.issue());
  const named = await startTls(authority.issue({ hosts: ["localhost"] }));
  const mutual = await startTls(authority.issue(), `ca_file: "${caFile}", verify: true`);
  const first = await startTls(authority.issue(), "handshake_first: true");
  const below = await startTls(intermediate.issue());
  const misnamed = await startTls(elsewhere);
  const misnamedFirst = await startTls(elsewhere, "handshake_first: true");
  const expired = await startTls(authority.issue({ validUntil: Date.now() - 1000 }));

  const accepted = {
    plain: { servers: plain },
    password: { servers: logins, credentialsFile: fileOf("app:right") },
    nkey: { servers: logins, credentialsFile: fileOf(seed) },
    "IP address": { servers: usual, tls },
    "host name": { servers: byName(named), tls },
    "system's CA": { servers: usual.replace("nats:", "tls:") },
    "intermediate CA": { servers: below, tls: { trustedCaFile: fileOf(intermediate.pair.cert) } },
    mTLS: { servers: mutual, tls: mutualTls },
    handshake_first: { servers: first, tls },
  };
  return {
    caFile,
    accepted: Object.fromEntries(Object.entries(accepted).map(([name, each]) => [name, [each, "connected"]])),
    refused: {
      "wrong password": [
        { servers: logins, credentialsFile: fileOf("app:wrong") },
        "Authorization Violation",
      ],
      "no TLS": [{ servers: plain, tls }, "has no TLS"],
      "wrong CA": [{ servers: usual, tls: otherCa }, "not trusted"],
      "wrong CA, handshake_first": [{ servers: first, tls: otherCa }, "not trusted"],
      "wrong IP address": [{ servers: misnamed, tls }, "for another address"],
      "wrong host name": [{ servers: byName(misnamed), tls }, "for another address"],
      "wrong IP address, handshake_first": [{ servers: misnamedFirst, tls }, "for another address"],
      // Deno reports it as not trusted.
      expired: [{ servers: expired, tls }, "because the broker's certificate"],
      "no client certificate": [{ servers: mutual, tls }, "client certificate"],
    },
  };
}
