import { planProcesses, type PlanOptions } from "./process-plan";
import { newTopology, withMember, withoutMember } from "./topology";

let id = 0xa0n;
const topology = newTopology({ cluster: "dev", members: 2 }, () => id++);

const options: PlanOptions = {
  topology,
  dataDir: "/data",
  clientUrls: ["http://127.0.0.1:2379", "http://127.0.0.1:2380", "http://127.0.0.1:2381"],
  fanouts: 1,
  nodeFlags: { "quota-backend-bytes": "-1" },
  eventSubjects: "on",
  backups: undefined,
  natsUrl: "nats://127.0.0.1:4222",
  broker: { url: "nats://127.0.0.1:4222" },
  natsServer: "/usr/sbin/nats-server",
  node: "/bin/node",
  servicesDir: "/services",
};

function flag(args: readonly string[], name: string): string | undefined {
  const at = args.indexOf(`--${name}`);
  return at < 0 ? undefined : args[at + 1];
}

describe("planProcesses", () => {
  it("starts the broker before the members, and these before the gateways", () => {
    const names = planProcesses(options).map(({ name }) => name);
    expect(names).toEqual(["broker1", "n1", "n2", "fanout1", "gateway1", "gateway2", "gateway3"]);
  });

  it("passes the flags for members only to members", () => {
    const flagged = planProcesses(options).filter(({ args }) => flag(args, "quota-backend-bytes") === "-1");
    expect(flagged.map(({ name }) => name)).toEqual(["n1", "n2"]);
  });

  it("starts no broker if one runs already", () => {
    const services = planProcesses({ ...options, natsServer: undefined }).map(({ service }) => service);
    expect(services).not.toContain("nats-server");
  });

  it("gives each gateway a home member, and each member its client addresses", () => {
    const [, n1, n2, , ...gateways] = planProcesses(options);
    expect(gateways.map(({ args }) => flag(args, "home-member"))).toEqual(["a1", "a2", "a1"]);
    expect(flag(n1!.args, "advertise-client-urls")).toBe("http://127.0.0.1:2379,http://127.0.0.1:2381");
    expect(flag(n2!.args, "advertise-client-urls")).toBe("http://127.0.0.1:2380");
  });

  it("gives a single gateway no home member", () => {
    const [gateway] = planProcesses({ ...options, clientUrls: ["http://127.0.0.1:2379"] }).filter(
      ({ service }) => service === "kv-gateway",
    );
    expect(flag(gateway!.args, "home-member")).toBeUndefined();
  });

  it("starts the given number of fan-outs", () => {
    const fanouts = planProcesses({ ...options, fanouts: 3 }).filter(
      ({ service }) => service === "watch-fanout",
    );
    expect(
      fanouts.map(({ name, args }) => [name, flag(args, "cluster"), flag(args, "event-subjects")]),
    ).toEqual([
      ["fanout1", "dev", "on"],
      ["fanout2", "dev", "on"],
      ["fanout3", "dev", "on"],
    ]);
  });

  it("starts a backup agent if there is a backup target", () => {
    const backups = { target: "/backups", schedule: "*/9 * * * *" };
    const agent = planProcesses({ ...options, backups }).at(-1)!;
    expect([agent.service, agent.name, flag(agent.args, "cluster")]).toEqual([
      "backup-agent",
      "backups1",
      "dev",
    ]);
    expect([flag(agent.args, "target"), flag(agent.args, "incremental-schedule")]).toEqual(
      Object.values(backups),
    );
  });

  it("starts added members as joining ones, and no removed members", () => {
    const changed = withoutMember(withMember(topology, { name: "n3", memberId: "c3" }), "n1");
    const plans = planProcesses({ ...options, topology: changed });
    const nodes = plans.filter(({ service }) => service === "raft-node");
    expect(nodes.map(({ name }) => name)).toEqual(["n2", "n3"]);
    expect(flag(nodes[1]!.args, "initial-cluster-state")).toBe("join");
    expect(flag(nodes[1]!.args, "initial-cluster")).toBeUndefined();
    const homes = plans
      .filter(({ service }) => service === "kv-gateway")
      .map(({ args }) => flag(args, "home-member"));
    expect(homes).toEqual(["a2", "a2", "a2"]);
  });

  it("starts members as new ones only until the cluster has worked once", () => {
    const state = (initialized: boolean): (string | undefined)[] =>
      planProcesses({ ...options, topology: { ...topology, initialized } })
        .filter(({ service }) => service === "raft-node")
        .map(({ args }) => flag(args, "initial-cluster-state"));
    expect(state(false)).toEqual(["new", "new"]);
    expect(state(true)).toEqual(["existing", "existing"]);
  });
});
