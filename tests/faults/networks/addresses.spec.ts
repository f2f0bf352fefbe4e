import { eventually } from "../../harness/eventually";
import { describeWithNetwork, TestNetwork, type Host } from "./test-network";

const TEST_MS = 240_000;

async function doctorSays(host: Host, text: RegExp): Promise<void> {
  await eventually(`doctor to say ${text}`, { withinMs: 60_000, everyMs: 500 }, async () => {
    expect((await host.quorate("doctor", "-w", "json")).stdout).toMatch(text);
    return true;
  });
}

describeWithNetwork("members that listen at 0.0.0.0", () => {
  it.each([
    ["IPv6 only", (number: number) => `fd00::${number}`, ""],
    ["link-local addresses only", (number: number) => `fe80::${number}`, "%25eth0"],
  ])(
    "serve members, clients and probes in a network with %s",
    async (_what, ipOf, zone) => {
      await using network = await TestNetwork.create();
      const hosts = [
        await network.addHost("m1", `${ipOf(1)}/64`),
        await network.addHost("m2", `${ipOf(2)}/64`),
      ];
      const addressOf = (at: number): string => `[${ipOf(at + 1)}${zone}]`;
      const initialMembers = hosts.map(({ name }, at) => `${name}=http://${addressOf(at)}:2380`).join();
      hosts.forEach((host, at) =>
        host.startMember(
          addressOf(at),
          "--initial-cluster",
          initialMembers,
          "--listen-metrics-urls",
          "http://0.0.0.0:2381",
        ),
      );
      for (const host of hosts) await host.serves();

      const curl = (port: number, rest: string): Promise<string> =>
        hosts[0]!.shell(`curl --noproxy '*' -gsSf -m 30 'http://${addressOf(1)}:${port}'${rest}`);
      expect(await curl(2379, `/v3/kv/range -d '{"key":"${btoa("served")}"}'`)).toContain(btoa("m2"));
      expect(await curl(2381, "/livez")).toContain("ok");
      await doctorSays(hosts[0]!, /2 of 2 voters answer/);
    },
    TEST_MS,
  );
});

describeWithNetwork("a member whose default route is on another network than its clients", () => {
  it(
    "announces the address of its client URL to NATS clients",
    async () => {
      await using network = await TestNetwork.create();
      const [m1, m2] = [
        await network.addHost("m1", "10.9.0.1/24"),
        await network.addHost("m2", "10.9.0.2/24"),
      ];
      // Both ends of this link are in the namespace of m1, so the route leads nowhere.
      await m1.shell(
        "ip link add public type veth peer name end && ip address add 10.8.0.1/24 dev public && " +
          "ip link set public up && ip link set end up && ip route replace default dev public",
      );
      // `quorate init` writes this kind of listen URL.
      const flags = [
        ...["--initial-cluster", "m1=http://10.9.0.1:2380,m2=http://10.9.0.2:2380"],
        ...["--listen-nats-url", "tls://0.0.0.0:4222", "--auto-tls"],
      ];
      m1.startMember("10.9.0.1", ...flags);
      m2.startMember("10.9.0.2", ...flags);
      await m2.serves();

      const { stdout: serverInfo } = await m2.run("bash", "-c", "head -n 1 </dev/tcp/127.0.0.1/4222");
      expect(serverInfo).toContain("10.9.0.1:4222");
      expect(serverInfo).not.toContain("10.8.0.1");
    },
    TEST_MS,
  );
});

describeWithNetwork("two members whose flags don't name each other", () => {
  it(
    "find each other after they have swapped their addresses",
    async () => {
      await using network = await TestNetwork.create();
      const [one, other] = ["10.9.0.1", "10.9.0.2"];
      const [m1, m2] = [await network.addHost("m1", `${one}/24`), await network.addHost("m2", `${other}/24`)];
      const initialMembers = `m1=http://${one}:2380,m2=http://${other}:2380`;
      m1.startMember(one, "--initial-cluster", initialMembers);
      m2.startMember(other, "--initial-cluster", initialMembers);
      for (const host of [m1, m2]) await host.serves();

      await Promise.all([m1.stopMember("SIGTERM"), m2.stopMember("SIGTERM")]);
      await m1.shell(`ip address flush dev eth0; ip address add ${other}/24 dev eth0`);
      await m2.shell(`ip address flush dev eth0; ip address add ${one}/24 dev eth0`);
      m1.startMember(other);
      m2.startMember(one);
      await doctorSays(m1, /2 of 2 voters answer/);
    },
    TEST_MS,
  );
});

describeWithNetwork("three members that know each other by name", () => {
  it(
    "connect again after two have swapped their addresses, and doctor names the pair while their names are stale",
    async () => {
      await using network = await TestNetwork.create();
      const ips = { m1: "10.9.0.1", m2: "10.9.0.2", m3: "10.9.0.3" };
      await network.setNames(ips);
      const hosts: Host[] = [];
      for (const [name, ip] of Object.entries(ips)) hosts.push(await network.addHost(name, `${ip}/24`));
      const [m1, m2, m3] = hosts as [Host, Host, Host];
      const initialMembers = hosts.map(({ name }) => `${name}=http://${name}:2380`).join();
      const start = (host: Host): void => host.startMember(host.name, "--initial-cluster", initialMembers);
      hosts.forEach(start);
      for (const host of hosts) await host.serves();

      await Promise.all([m1.stopMember("SIGTERM"), m2.stopMember("SIGTERM")]);
      await m1.shell(`ip address flush dev eth0; ip address add ${ips.m2}/24 dev eth0`);
      await m2.shell(`ip address flush dev eth0; ip address add ${ips.m1}/24 dev eth0`);
      for (const host of hosts) await host.shell("ip neighbour flush all");
      [m1, m2].forEach(start);
      await doctorSays(m3, /can't reach each other: m1 and m2/);
      await doctorSays(m3, /survives the loss of no more/);

      await network.setNames({ ...ips, m1: ips.m2, m2: ips.m1 });
      await doctorSays(m3, /survives the loss of 1 more/);
      await m3.stopMember();
      await m1.serves();
    },
    TEST_MS,
  );
});
