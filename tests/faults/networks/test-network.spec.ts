import { describeWithNetwork, TestNetwork } from "./test-network";

// Chaos would pass on a network whose faults do nothing.
describeWithNetwork("the links between sites", () => {
  it.each([
    ["10.9.0.", 24],
    ["fd00::", 64],
  ])(
    "delay, count, lose and cut the packets of %s",
    async (subnet, prefix) => {
      await using network = await TestNetwork.create();
      for (const site of ["a", "b", "c"]) await network.addSite(site, { delayMs: 10, rate: "10mbit" });
      const host = await network.addHost("caller", `${subnet}9/${prefix}`, "a");
      const ips = { a: `${subnet}1`, b: `${subnet}2`, c: `${subnet}3` };
      for (const [site, ip] of Object.entries(ips))
        await network.addHost(`at-${site}`, `${ip}/${prefix}`, site);
      const ping = async (ip: string, flags = "-c 1 -w 30"): Promise<string> =>
        (await host.run("ping", "-nq", ...flags.split(" "), ip)).stdout;
      const responded = /, [1-9]\d* received/;
      expect(await ping(ips.b)).toMatch(responded);

      // Only lower limits, which a busy machine can't break.
      const [, shortestMs] = /mdev = ([\d.]+)/.exec(await ping(ips.b, "-c 20 -i 0.05 -w 30 -s 1000"))!;
      expect(Number(shortestMs)).toBeGreaterThan(36);
      expect(await network.bytesOfSite("b")).toBeGreaterThan(2 * 20 * 1000);

      await network.lose("a", "b", 50);
      expect(await ping(ips.b, "-c 100 -i 0.01")).toMatch(/, [1-8]\d received/);
      await network.cut("a", "b");
      expect(await ping(ips.b, "-c 20 -i 0.01 -W 1")).toContain(", 0 received");
      for (const ip of [ips.a, ips.c]) expect(await ping(ip)).toMatch(responded);
      await network.heal();
      expect(await ping(ips.b)).toMatch(responded);
    },
    120_000,
  );
});
