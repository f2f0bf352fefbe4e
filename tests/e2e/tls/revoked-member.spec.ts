import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { utf8 } from "@quorate/base";
import { issueRevocations, type CertificatePair } from "@quorate/tls";

import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority, writePair } from "../../harness/test-authority";

const WAIT = { withinMs: 30_000, everyMs: 100 };

// The revoked member never gets the list, so only the others can end its connections.
it("a member whose certificate is revoked loses its direct connections, and the others go on", async () => {
  await using directory = await temporaryDirectory("revoked");
  await using cluster = await MemberCluster.plan({ members: 3, isEncrypted: "peers" });
  const at = (name: string): string => join(directory.path, name);
  const authority = new TestAuthority("members", new TestAuthority("root"));
  const pairs = new Map(cluster.initialMembers.map((name) => [name, authority.issue()]));
  const revoke = (name: string, ...revoked: readonly CertificatePair[]): void => {
    const serials = revoked.map(({ cert }) => new X509Certificate(cert).serialNumber);
    writeFileSync(
      at(`${name}.crl`),
      issueRevocations({ serials, nextUpdate: Date.now() + 86_400_000 }, authority.pair),
    );
  };
  writeFileSync(at("ca"), authority.pair.cert);
  for (const [name, pair] of pairs) {
    const files = { cert: at(`${name}.crt`), key: at(`${name}.key`) };
    writePair(files, pair);
    revoke(name);
    cluster.start(
      name,
      ...[`--peer-cert-file=${files.cert}`, `--peer-key-file=${files.key}`],
      ...[`--peer-trusted-ca-file=${at("ca")}`, `--peer-crl-file=${at(`${name}.crl`)}`],
    );
  }
  const leader = await cluster.leader();
  const [outcast, follower] = cluster.initialMembers.filter((name) => name !== leader) as [string, string];
  const [ofOutcast, ofFollower] = [outcast, follower].map(
    (name) => new EtcdClient({ address: cluster.planOf(name).address }),
  ) as [EtcdClient, EtcdClient];
  const put = (client: EtcdClient, key: string): Promise<unknown> =>
    client.put({ key: utf8(key), value: utf8("1") }, 2000);
  try {
    await eventually("a write before the revocation", WAIT, () => put(ofOutcast, "before"));

    for (const name of [leader, follower]) revoke(name, pairs.get(outcast)!);
    await eventually(
      "the revoked member to lose its leader",
      WAIT,
      async () => `${(await ofOutcast.status(1000)).leader}` === "0",
    );
    await eventually("a write after the revocation", WAIT, () => put(ofFollower, "after"));
    const { kvs } = await ofOutcast.range({ key: utf8("after"), serializable: true });
    expect(kvs).toEqual([]);
    expect(cluster.logOf(leader)).toMatch(/is revoked.*closed connection/);
  } finally {
    ofOutcast.close();
    ofFollower.close();
  }
}, 120_000);
