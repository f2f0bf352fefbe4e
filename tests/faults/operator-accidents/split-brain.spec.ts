// Goal: no write leaves a cluster that has served on after a recovery, unless the operator gives it up.
// Method: real processes with TLS and users. The two sides never run at the same time until they are to meet.
import { LinkedBrokers } from "../../harness/linked-brokers";
import type { Write } from "../../harness/operator";
import { SecuredMembers } from "../../harness/secured-members";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(600_000);

const OLD_SIDE = ["m2", "m3"];

function walk(title: string, brokers: string, test: (cluster: SecuredMembers) => Promise<void>): void {
  it(`${title}, with ${brokers}`, async () => {
    await using directory = await temporaryDirectory("brokers");
    await using shared =
      brokers === "--nats-url"
        ? await LinkedBrokers.start(1, directory.path, directory.path, undefined)
        : undefined;
    await using cluster = await SecuredMembers.plan({ members: 3 });
    if (shared !== undefined) cluster.useBroker(shared.brokers[0]!.url);
    await cluster.bootstrap();
    await cluster.kill(...cluster.names);
    const flags = shared === undefined ? [] : [`--nats-url=${shared.brokers[0]!.url}`];
    expect(await cluster.recover("m1", undefined, ...flags)).toMatchObject({ exitCode: 0 });
    await test(cluster);
  });
}

/** The old side serves on without having met the new one. */
function serveOn({ members, operator }: SecuredMembers): Promise<Write> {
  for (const name of OLD_SIDE) members.start(name);
  return operator.write("m2");
}

async function split(cluster: SecuredMembers): Promise<{ ofOld: Write; ofNew: Write }> {
  const { members, operator } = cluster;
  members.start("m1");
  const ofNew = await operator.write("m1");
  await cluster.kill("m1");
  const ofOld = await serveOn(cluster);
  members.start("m1");
  for (const name of cluster.names) await cluster.untilLogged(name, "TWO CLUSTERS: split brain");
  for (const name of ["m1", "m2"])
    await operator.untilDoctor(name, "give the command", ({ problems }) =>
      problems.includes("recover --keep"),
    );
  expect([await operator.isReady("m1"), await operator.isReady("m2")]).toEqual([true, false]);
  expect((await cluster.recover("m2")).stderr).toContain("one side of a split brain");
  return { ofOld, ofNew };
}

describe.each(["their own brokers", "--nats-url"])("members", (brokers) => {
  walk("cancel a recovery that nobody has used", brokers, async (cluster) => {
    const ofOld = await serveOn(cluster);
    cluster.members.start("m1");
    await cluster.operator.untilConverged(cluster.names);
    expect((await cluster.operator.untilListed("m1")).keys).toContain(ofOld.key);
  });

  walk("keep the new side of a split brain", brokers, async (cluster) => {
    const { operator } = cluster;
    const { ofOld } = await split(cluster);
    expect(await cluster.recover("m1", undefined, "--keep")).toMatchObject({ exitCode: 0 });
    operator.acceptLossOf([ofOld]);
    await operator.untilConverged(cluster.names);
    expect((await operator.untilListed("m2")).keys).not.toContain(ofOld.key);
    await operator.untilDoctor("m2", "name the lost write", ({ problems }) =>
      problems.includes(`revision ${ofOld.revision}`),
    );
  });

  walk("keep the old side of a split brain, above the revisions of the new one", brokers, async (cluster) => {
    const { operator } = cluster;
    const { ofNew } = await split(cluster);
    expect(await cluster.recover("m2", undefined, "--keep", "--use=m2")).toMatchObject({ exitCode: 0 });
    operator.acceptLossOf([ofNew]);
    await operator.untilConverged(cluster.names);
    expect((await operator.untilListed("m1")).keys).not.toContain(ofNew.key);
    expect((await operator.write("m1")).revision).toBeGreaterThan(ofNew.revision);
  });
});
