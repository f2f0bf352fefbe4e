import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { SMALL_BALLAST } from "../../harness/member-cluster";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { describeWithNetwork, TestNetwork } from "./test-network";

/** deployment/systemd.spec.ts shows that the units restart a process after this exit code. */
const RESTARTED = 64;

describeWithNetwork("a member whose DNS and address come late", () => {
  it("exits to be restarted, and then finds its SRV records in a search domain, as etcdctl does", async () => {
    await using directory = await temporaryDirectory("late-network");
    await using network = await TestNetwork.create();
    const host = await network.addHost("m1", "10.9.0.1/24");
    await network.setNames({ "m1.test": "10.9.0.2" });
    const resolver = join(directory.path, "resolv.conf");
    await writeFile(resolver, "nameserver 127.0.0.1\nsearch other.test site.test\n");
    await host.shell(`mount --bind ${resolver} /etc/resolv.conf`);
    const member = [
      ...[nodeExecutable, serviceMain("quorate"), "member", ...SMALL_BALLAST, "--name=m1"],
      `--data-dir=${join(directory.path, "m1")}`,
      "--discovery-srv=store",
      "--listen-peer-urls=http://10.9.0.2:2380",
      "--listen-client-urls=http://0.0.0.0:2379",
    ];
    const failure = async (): Promise<unknown> => {
      const { exitCode, stdout, stderr } = await host.run(...member);
      return [exitCode, stdout + stderr];
    };
    expect(await failure()).toEqual([RESTARTED, expect.stringContaining("no SRV records")]);

    const records = ["_etcd-server._tcp.store.site.test=2380", "_etcd-client._tcp.store.site.test=2379"];
    const dns = host.spawn(
      [nodeExecutable, join(__dirname, "srv-server.mjs"), "m1.test", ...records],
      "pipe",
    );
    await once(dns.stdout!, "data");
    expect(await failure()).toEqual([RESTARTED, expect.stringContaining("10.9.0.2:2380")]);

    await host.shell("ip address add 10.9.0.2/24 dev eth0");
    host.spawn(member, "ignore");
    await host.serves();
    const etcdctl = join(repositoryRoot, "services/quorate/bin/etcdctl.js");
    expect(await host.run(nodeExecutable, etcdctl, "--discovery-srv=store", "get", "served")).toMatchObject({
      stdout: "served\nm1\n",
    });
  }, 240_000);
});
