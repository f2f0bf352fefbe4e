// Goal: two members with a witness keep their fault tolerance during an upgrade. Method: real processes of
// both builds, with TLS and users, under writes.
import { join } from "node:path";

import { WriteLoad } from "../../e2e/support/write-load";
import { serviceMain } from "../../harness/repository";
import { SecuredMembers } from "../../harness/secured-members";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { BOTH_MEMBERS, untilNoted, untilOneObject, untilProtected } from "../../harness/witnessed-pair";
import { ReleasedBuild, start } from "./released-build";
import { lastCommit } from "../../harness/earlier-build";

const WITHIN_MS = 90_000;

describe("two members of the last release with a witness", () => {
  const release = new ReleasedBuild(lastCommit);

  release.scenario("are upgraded one at a time, and survive the loss of either in between", async () => {
    await using store = await temporaryDirectory("witness");
    const flags = [`--witness=file://${store.path}`, "--election-timeout=1000"];
    await using cluster = await SecuredMembers.plan({ members: 2, flags, program: release.program });
    const { members, operator } = cluster;
    const object = async (): Promise<string> => join(store.path, await untilOneObject(cluster, store.path));

    /**
     * Takes a member down and starts it again, while the other one takes writes. The claimed object must be
     * replaced.
     */
    const interrupt = async (
      name: string,
      takeDown: () => Promise<unknown>,
      program?: string,
    ): Promise<void> => {
      const other = BOTH_MEMBERS.find((one) => one !== name)!;
      const before = await object();
      const prefix = `${(await operator.write(other)).revision}/`;
      const load = new WriteLoad({ prefix, writers: 2, pace: "calm" }, operator.client(other));
      try {
        await load.untilAcknowledged(10, WITHIN_MS);
        await takeDown();
        await operator.write(other);
        await load.untilAcknowledged(10, WITHIN_MS);
        if (program === undefined) members.start(name);
        else start(cluster, name, program);
        await untilProtected(cluster);
      } finally {
        await load.stop();
      }
      for (const at of BOTH_MEMBERS) expect(await load.violations(operator.client(at))).toEqual([]);
      expect(await object()).not.toBe(before);
    };
    const upgrade = (name: string): Promise<void> =>
      interrupt(name, () => members.stop(name), serviceMain("quorate"));

    await cluster.bootstrap();
    await untilProtected(cluster);

    await upgrade("m1");
    // The survivor renews the object, so each build does that twice.
    for (const leader of BOTH_MEMBERS)
      for (const lost of BOTH_MEMBERS.toReversed()) {
        await operator.moveLeaderTo(leader);
        await interrupt(lost, () => members.kill(lost));
      }
    await untilNoted(cluster, store.path);

    await upgrade("m2");
    await untilNoted(cluster, store.path);
  });
});
