import { join } from "node:path";
import { parseClusterName, quorate, wireId } from "@quorate/protocol";

import { CLUSTER_VERSION_USUAL } from "@quorate/state-machine";
import { Subjects } from "@quorate/wire";
import { WriteLoad } from "../e2e/write-load";
import { buildEarlier, earlierCommit, hasCommit } from "../harness/earlier-build";
import { EtcdClient, etcdMethods } from "../harness/etcd-client";
import { EtcdWatch } from "../harness/etcd-watch";
import { eventually } from "../harness/eventually";
import { leaderOf, settledMemberStates } from "../harness/member-states";
import { NatsCaller } from "../harness/nats-caller";
import { OtherBuild } from "../harness/other-build";
import { QuorateCluster } from "../harness/quorate-cluster";
import { repositoryRoot } from "../harness/repository";
import { temporaryFolder, type TemporaryFolder } from "../harness/temporary-folder";
import { addUsers, auth, enableUsers, rootToken } from "./data-scene";
import { DIRECT_MODES, DirectConnections } from "./direct-connections";

const recoveryMaxMs = 30_000;
let folder: TemporaryFolder;
let build: string;

beforeAll(async () => {
  folder = await temporaryFolder("mixed");
  build = await buildEarlier(earlierCommit, join(folder.path, "build"));
}, 180_000);

afterAll(() => folder?.[Symbol.asyncDispose](), 60_000);

const leaseId = 4711;

// Members of an earlier release and of this build must work as one cluster with any leader, and each member must be able to go back
// until all have the new build. The test replaces one process at a time in a cluster of the earlier build. Meanwhile clients write
// and keep a list of acknowledged writes, and a watcher reads all keys. After each step all members must have the same state.
(hasCommit(earlierCommit) ? describe : describe.skip).each(DIRECT_MODES)(
  "a cluster whose members are upgraded one by one, with direct connections %s",
  (mode) => {
    let direct: DirectConnections;
    let cluster: QuorateCluster;
    let present: OtherBuild;
    let client: EtcdClient;
    let watch: EtcdWatch;
    let watchedFrom: number;
    const loads: WriteLoad[] = [];

    beforeAll(async () => {
      cluster = await QuorateCluster.start({ members: 3, build });
      direct = await DirectConnections.open(mode, cluster.members);
      present = new OtherBuild(repositoryRoot, cluster, (name) => direct.flagsOf(name));
      client = new EtcdClient({ address: cluster.address() });
      await addUsers(cluster.address());
      await client.leaseGrant({ ID: leaseId, TTL: 600 });
      const { header } = await client.put({ key: Buffer.from("leased"), lease: leaseId });
      watchedFrom = Number(header?.revision) + 1;
      watch = new EtcdWatch(cluster.address());
      watch.create({ key: Buffer.from([0]), rangeEnd: Buffer.from([0]), startRevision: watchedFrom });
      await watch.untilCreated();
    }, 240_000);

    afterAll(async () => {
      watch?.close();
      client?.close();
      await present?.[Symbol.asyncDispose]();
      await direct?.[Symbol.asyncDispose]();
      await cluster?.[Symbol.asyncDispose]();
    }, 60_000);

    function step(what: string, test: () => Promise<void>): void {
      it(what, test, 120_000);
    }

    /** Runs a step under load. Then checks that no write is lost and that all members are equal. */
    async function underLoad(doIt: () => Promise<void>): Promise<void> {
      const load = new WriteLoad({ prefix: `step${loads.length}/`, writers: 8, pace: "calm" }, client);
      loads.push(load);
      await load.untilAcknowledged(50, recoveryMaxMs);
      await doIt();
      await load.untilAcknowledged(150, recoveryMaxMs);
      await load.stop();
      expect(await load.violations()).toEqual([]);
      const states = await settledMemberStates(cluster, recoveryMaxMs);
      expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
    }

    async function forward(name: string): Promise<void> {
      await cluster.tell("kill", name);
      present.start(name);
      await untilAnswering(name);
    }

    async function back(name: string): Promise<void> {
      await present.end(name, "SIGTERM");
      await cluster.tell("start", name);
      await untilAnswering(name);
    }

    function untilAnswering(name: string): Promise<unknown> {
      return eventually(`${name} to answer`, { withinMs: recoveryMaxMs }, () => clusterVersionOf(name));
    }

    /** The cluster version of a member; 0 if its build doesn't know versions. */
    async function clusterVersionOf(name: string): Promise<string> {
      await using caller = await NatsCaller.connect(cluster.brokerUrl);
      const { NodeStatus, NodeStatusRequest } = quorate.internal.v1;
      const member = BigInt(`0x${cluster.process(name).memberId}`);
      const subject = new Subjects(parseClusterName(cluster.name)).node(member, "status");
      const { data } = await caller.request(subject, { data: NodeStatusRequest.encode({}).finish() }, 1000);
      return `version ${NodeStatus.decode(data).clusterVersion}`;
    }

    async function lead(name: string): Promise<void> {
      await eventually(`${name} to lead`, { withinMs: recoveryMaxMs, everyMs: 200 }, async () => {
        if ((await leaderOf(cluster, 5000)) === name) return true;
        const targetID = BigInt(`0x${cluster.process(name).memberId}`);
        await client.call(etcdMethods.moveLeader, { targetID: wireId(targetID) });
        return false;
      });
    }

    step("accepts a follower of this build", () => underLoad(() => forward("n1")));

    step("works with a leader of this build, also if an earlier member must catch up", () =>
      underLoad(async () => {
        await lead("n1");
        await cluster.tell("kill", "n2");
        await loads.at(-1)!.untilAcknowledged(50, recoveryMaxMs);
        await cluster.tell("start", "n2");
      }),
    );

    step("can go back to the earlier build with data that this one has written", () =>
      underLoad(() => back("n1")),
    );

    step("works with a leader of the earlier build and a majority of this one", async () => {
      await underLoad(() => lead("n3"));
      for (const name of ["n1", "n2"]) await underLoad(() => forward(name));
      expect(await leaderOf(cluster, recoveryMaxMs)).toBe("n3");
      expect(await clusterVersionOf("n1")).toBe("version 6");
    });

    step("can go back member by member while one has the earlier build", () =>
      underLoad(async () => {
        await back("n2");
        await forward("n2");
      }),
    );

    step("raises the cluster version when all members have this build", async () => {
      await underLoad(() => forward("n3"));
      for (const name of cluster.members)
        await eventually(
          `${name} to apply the new version`,
          { withinMs: recoveryMaxMs },
          async () => (await clusterVersionOf(name)) === `version ${CLUSTER_VERSION_USUAL}`,
        );
      await underLoad(() => Promise.resolve());
    });

    step("can no longer go back: the earlier build refuses the data", async () => {
      await present.end("n3", "SIGKILL");
      await using earlier = new OtherBuild(build, cluster);
      const { exitCode, stdout } = await earlier.run("n3");
      expect([exitCode, stdout]).toEqual([78, expect.stringContaining("Nothing was changed")]);
      await underLoad(async () => {
        present.start("n3");
        await untilAnswering("n3");
      });
    });

    step("serves a watch without a gap through fan-outs of both builds", async () => {
      await underLoad(async () => {
        await cluster.tell("kill", "fanout1");
        present.start("fanout1");
      });
      // A write that meets a cut connection has an unknown outcome, so a client must send it again.
      const { header } = await eventually("a last write", { withinMs: recoveryMaxMs }, () =>
        client.put({ key: Buffer.from("last") }),
      );
      const last = Number(header?.revision);
      await eventually(
        `the watcher to hear of revision ${last}`,
        { withinMs: recoveryMaxMs },
        () => Number(watch.events.at(-1)?.kv?.modRevision) >= last,
      );
      const revisions = watch.events.map(({ kv }) => Number(kv?.modRevision));
      expect(watch.ended).toBeUndefined();
      expect(revisions).toEqual(revisions.map((_, at) => watchedFrom + at));
      const seen = new Map(
        watch.events.map(({ kv }) => [Number(kv?.modRevision), Buffer.from(kv?.key ?? []).toString()]),
      );
      const missing = loads.flatMap(({ acknowledged }) =>
        acknowledged.filter(({ revision, key }) => seen.get(revision) !== key),
      );
      expect(missing).toEqual([]);
      const lease = await client.call(etcdMethods.leaseTimeToLive, { ID: leaseId, keys: true });
      expect(lease.keys.map((key) => Buffer.from(key).toString())).toEqual(["leased"]);
      process.stderr.write(`${revisions.length} events in order while the members were rolled\n`);
    });

    step("loses nothing when the gateway is replaced, and each build takes the other's tokens", async () => {
      const address = cluster.address();
      const untilDone = (path: string, token: string): Promise<unknown> =>
        eventually(path, { withinMs: recoveryMaxMs }, () => auth(address, path, {}, token));
      const earlierToken = await eventually("users to be on", { withinMs: recoveryMaxMs }, () =>
        rootToken(address).catch(() => enableUsers(address)),
      );
      await cluster.tell("kill", "gateway1");
      present.start("gateway1");
      await untilDone("user/list", earlierToken);
      expect((await auth(address, "status", {})).enabled).toBe(true);
      const token = await rootToken(address);
      await present.end("gateway1", "SIGKILL");
      await cluster.tell("start", "gateway1");
      await untilDone("disable", token);
      await cluster.tell("kill", "gateway1");
      present.start("gateway1");
      await cluster.untilWritable(recoveryMaxMs);
      for (const load of loads) expect(await load.violations()).toEqual([]);
      expect((await client.status()).storageVersion).toBe(`3.6.0+quorate.${CLUSTER_VERSION_USUAL}`);
      expect(direct.broken > 0).toBe(mode === "flapping");
    });
  },
);
