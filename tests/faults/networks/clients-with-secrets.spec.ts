import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { writeSecretList, writeNewCredentials } from "@quorate/broker";
import { nodeExecutable } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority, writePair } from "../../harness/test-authority";
import { describeWithNetwork, TestNetwork } from "./test-network";

describeWithNetwork("a NATS client with a secret", () => {
  it.each(["nats", "tls"])(
    "moves large values at 1 Mbit/s, and may be busy for ten seconds, over %s://",
    async (scheme) => {
      await using directory = await temporaryDirectory("secrets");
      const path = (name: string): string => join(directory.path, name);
      const [secret, ca, cert, key] = [path("client-app.nkey"), path("ca"), path("cert"), path("key")];
      const authority = new TestAuthority("ca");
      writeNewCredentials(secret);
      writeSecretList(directory.path, ["client-app"], []);
      writeFileSync(ca, authority.pair.cert);
      writePair({ cert, key }, authority.issue({ commonName: "m1", hosts: ["m1"] }));
      await using network = await TestNetwork.create();
      await network.setNames({ m1: "10.9.0.1" });
      const member = await network.addHost("m1", "10.9.0.1/24");
      const app = await network.addHost("app", "10.9.0.2/24");
      member.startMember(
        "10.9.0.1",
        ...["--initial-cluster", "m1=http://10.9.0.1:2380", "--initial-cluster-token", "far"],
        ...["--listen-nats-url", `${scheme}://0.0.0.0:4222`, "--nats-clients", directory.path],
        ...["--cert-file", cert, "--key-file", key],
      );
      await member.serves();
      await network.limit(app, "1mbit");

      const node = ["env", `NODE_EXTRA_CA_CERTS=${ca}`, nodeExecutable];
      const client = [...node, join(__dirname, "slow-client.mjs"), `${scheme}://m1:4222`, "far"];
      expect((await app.run(...client)).stderr).toContain("Authorization Violation");
      expect(await app.run(...client, secret)).toMatchObject({
        stdout: "read 1000000 bytes, and is still connected\n",
        stderr: "",
      });
    },
    300_000,
  );

  it.each([
    [
      "a second network",
      "ip link add second type veth peer name end && ip address add 10.8.0.1/24 dev second && ip link set second up && ip link set end up",
    ],
    ["a second address of one interface", "ip address add 10.8.0.1/24 dev eth0"],
  ])(
    "learns all addresses of a member with %s",
    async (_what, command) => {
      await using directory = await temporaryDirectory("secrets");
      writeNewCredentials(join(directory.path, "client-app.nkey"));
      writeSecretList(directory.path, ["client-app"], []);
      await using network = await TestNetwork.create();
      const member = await network.addHost("m1", "10.9.0.1/24");
      await member.shell(command);
      const other = await network.addHost("m2", "10.9.0.2/24");
      const flags = [
        ...["--initial-cluster", "m1=http://10.9.0.1:2380,m2=http://10.9.0.2:2380"],
        ...["--listen-nats-url", "nats://0.0.0.0:4222", "--nats-clients", directory.path],
      ];
      member.startMember("10.9.0.1", ...flags);
      other.startMember("10.9.0.2", ...flags);
      await other.serves();
      const { stdout: serverInfo } = await other.run("bash", "-c", "head -n 1 </dev/tcp/127.0.0.1/4222");
      expect(serverInfo).toContain("10.9.0.1:4222");
      expect(serverInfo).toContain("10.8.0.1:4222");
    },
    120_000,
  );
});
