// Goal: a standby site takes over, in each way of running members. Method: real processes with TLS and users.
import { readdirSync } from "node:fs";
import { LinkedBrokers } from "../../harness/linked-brokers";
import { ROOT_LOGIN } from "../../harness/operator";
import { SecuredMembers } from "../../harness/secured-members";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { succeed, startTwoSites, untilLeaderMissed, untilSwitchable } from "../../harness/two-sites";
import { ApartSite } from "./separate-services-site";

const TEST_MS = 600_000;
const KEY = Buffer.from("k");

describe("a standby site", () => {
  it(
    "gets the votes and gives them back, with no failed call, lost event or lost lease",
    async () => {
      const sites = { west: ["m1", "m2"], east: ["m3", "m4"] };
      await using cluster = await SecuredMembers.plan({
        members: 2,
        spare: 2,
        flags: ["--election-timeout=2000"],
      });
      const { operator } = cluster;
      await startTwoSites(cluster, sites.east);
      await operator.until(
        "status to show the lag",
        async () =>
          /m3, m4; standby, [\d.]+ s and \d+ revisions behind/.test(
            (await operator.quorate("m1", "status")).stdout,
          ),
        1000,
      );
      expect((await operator.quorate("m3", "site", "failover", "--yes")).stderr).toContain(
        "the cluster lives",
      );
      expect(await succeed(operator, "m3", "site", "failover", "--dry-run")).toContain(
        "Site east becomes the cluster: m3, m4.",
      );

      const { ID: lease } = await operator.client("m1").leaseGrant({ TTL: 600 });
      using stack = new DisposableStack();
      const watches = ["m1", "m3"].map((name) => stack.adopt(operator.watch(name), (watch) => watch.close()));
      for (const watch of watches) watch.create({ key: KEY });
      for (const watch of watches) await watch.untilCreated();
      const revisions: number[] = [];
      for (const [to, from] of [
        ["east", "west"],
        ["west", "east"],
      ] as const) {
        let isOver = false;
        const load = async (name: string): Promise<void> => {
          while (!isOver) {
            const { header } = await operator.client(name).put({ key: KEY, lease });
            revisions.push(Number(header!.revision));
            await operator.client(name).range({ key: KEY });
          }
        };
        const command = succeed(operator, "m1", "site", "switch", to).finally(() => (isOver = true));
        await Promise.all([command, ...cluster.names.map(load)]);
        await operator.untilConverged(sites[to], sites[from]);
        await operator.until("a standby to be ready", () => operator.isReady(sites[from][0]!));
      }
      await succeed(operator, "m1", "site", "switch", "west", "east");
      await operator.untilConverged(cluster.names, []);
      revisions.sort((a, b) => a - b);
      expect(revisions.at(-1)! - revisions[0]!).toBe(revisions.length - 1);
      for (const watch of watches) {
        await operator.until("all events", () => watch.events.length >= revisions.length);
        expect(watch.events.map(({ kv }) => Number(kv!.modRevision))).toEqual(revisions);
      }
    },
    TEST_MS,
  );

  it.each(["their own brokers", "--nats-url"])(
    "fails over in place, and back, with %s",
    async (brokers) => {
      await using directory = await temporaryDirectory("brokers");
      await using shared =
        brokers === "--nats-url"
          ? await LinkedBrokers.start(1, directory.path, directory.path, undefined)
          : undefined;
      await using cluster = await SecuredMembers.plan({ members: 1, spare: 2 });
      const { members, operator } = cluster;
      if (shared !== undefined) cluster.useBroker(shared.brokers[0]!.url);
      await startTwoSites(cluster, ["m2", "m3"]);
      await succeed(operator, "m1", "user", "add", "guest:guest");
      const { ID: lease } = await operator.client("m1").leaseGrant({ TTL: 600 });

      // m3 has more than m2, and the west has more than both.
      await cluster.kill("m2");
      const last = await operator.write("m1");
      await operator.untilStored("m3", last);
      await members.stop("m3");
      const lost = await operator.write("m1");
      operator.acceptLossOf([lost]);
      await cluster.kill("m1");
      members.start("m2");
      members.start("m3");
      await operator.until(
        "both standbys to answer",
        async () =>
          (await succeed(operator, "m2", "site", "failover", "--dry-run")).includes("cluster: m2, m3."),
        1000,
      );
      expect(
        (await operator.quorate("m2", "site", "failover", "--yes", "--user=guest:guest")).stderr,
      ).toContain("permission denied");
      expect((await operator.quorate("m2", "site", "failover")).stderr).toContain("no terminal");
      const said = await succeed(operator, "m2", "site", "failover", "--yes", `--user=${ROOT_LOGIN}`);
      expect(said).toContain(`May be lost: writes after revision ${last.revision} that have not reached m3`);
      await operator.untilConverged(["m2", "m3"], ["m1"]);
      for (const name of ["m2", "m3"])
        expect(readdirSync(cluster.pathOf(name)).join()).not.toContain("former");
      const first = await operator.write("m2");
      expect(first.revision).toBeGreaterThan(lost.revision + 1e9);
      await expect(operator.client("m2").range({ key: KEY, revision: lost.revision })).rejects.toThrow(
        "compacted",
      );
      await operator.client("m2").put({ key: KEY, lease });

      expect(await operator.quorate("m2", "doctor")).toMatchObject({
        exitCode: 1,
        stdout: expect.stringMatching(/site west.*none of its standbys answers/),
      });
      members.start("m1");
      await untilSwitchable(operator, "m2", "west", ["m1"]);
      await cluster.untilLogged("m1", `keeps revision ${lost.revision},`);
      expect((await operator.untilListed("m1")).keys).not.toContain(lost.key);

      // This time the lost site comes back running, with its leader.
      for (const name of ["m2", "m3"]) members.signal(name, "SIGSTOP");
      await untilLeaderMissed(operator, "m1");
      await succeed(operator, "m1", "site", "failover", "--yes");
      expect((await operator.write("m1")).revision).toBeGreaterThan(first.revision + 1e5);
      for (const name of ["m2", "m3"]) members.signal(name, "SIGCONT");
      await untilSwitchable(operator, "m1", "east", ["m2", "m3"]);
      await succeed(operator, "m1", "site", "switch", "east");
      await operator.untilConverged(["m2", "m3"], ["m1"]);
    },
    TEST_MS,
  );

  it(
    "is one cluster again when the source of an abandoned failover returns",
    async () => {
      await using cluster = await SecuredMembers.plan({ members: 1, spare: 2 });
      const { members, operator } = cluster;
      await startTwoSites(cluster, ["m2", "m3"]);
      await cluster.kill("m1");
      const source = await untilLeaderMissed(operator, "m2");
      const other = source === "m2" ? "m3" : "m2";
      const first = operator.quorate(source, "site", "failover", "--yes");
      await cluster.untilLogged(source, "starts again");
      members.signal(other, "SIGSTOP");
      const lost = await operator.write(source);
      operator.acceptLossOf([lost]);
      await cluster.kill(source);
      members.signal(other, "SIGCONT");
      await first;
      await operator.until(
        "the first order to expire",
        async () => (await operator.quorate(other, "site", "failover", "--yes")).exitCode === 0,
        2000,
      );
      expect((await operator.write(other)).revision).toBeGreaterThan(lost.revision);
      members.start(source);
      await operator.untilConverged(["m2", "m3"], ["m1"]);
      await cluster.untilLogged(source, `keeps the last revisions up to ${lost.revision},`);
    },
    TEST_MS,
  );

  it(
    "fails over with services apart, whose flags keep the first cluster id",
    async () => {
      await using site = await ApartSite.start();
      const { cluster, operator, names } = site;
      await site.found();
      const standbys: string[] = [];
      for (let left = 2; left > 0; left -= 1) {
        standbys.push((await cluster.addLearner("--standby")).name);
        await untilSwitchable(operator, "n1", "standby", standbys);
      }
      const before = await operator.untilListed("n1");
      await site.kill(...names);
      await untilLeaderMissed(operator, "n1");
      expect(await succeed(operator, "n1", "site", "failover", "--yes")).toContain(
        "The voters are joined1, joined2.",
      );
      expect((await operator.untilListed("n2")).keys).toEqual(before.keys);
      await operator.until("a gateway of the lost site to answer Status", () =>
        operator.client("n2").status(2000),
      );

      await site.kill(...standbys);
      site.start(...standbys);
      await operator.write("n1");
      for (const name of names)
        cluster
          .supervisorOf(name)
          .replan({ command: [...cluster.supervisorOf(name).command, "--site", "west"] });
      site.start(...names);
      await untilSwitchable(operator, "n1", "west", names);
      await succeed(operator, "n1", "site", "switch", "west");
      await operator.untilConverged(names, standbys);
    },
    TEST_MS,
  );
});
