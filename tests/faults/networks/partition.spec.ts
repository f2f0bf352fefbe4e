import { join } from "node:path";
import { CapturedOutput } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { nodeExecutable } from "../../harness/repository";
import { describeWithNetwork, TestNetwork } from "./test-network";

describeWithNetwork("the clients of a member that is cut off from the others", () => {
  it("go on at the other members, unless they need no quorum", async () => {
    await using network = await TestNetwork.create();
    const names = ["m1", "m2", "m3"];
    const addressOf = (name: string): string => `10.9.0.${name.slice(1)}`;
    const members = [];
    for (const name of names) members.push(await network.addHost(name, `${addressOf(name)}/24`));
    const app = await network.addHost("app", "10.9.0.9/24");
    for (const member of members)
      member.startMember(
        addressOf(member.name),
        ...["--initial-cluster", names.map((name) => `${name}=http://${addressOf(name)}:2380`).join()],
        ...["--initial-cluster-token", "cut", "--listen-nats-url", "nats://0.0.0.0:4222"],
      );
    for (const member of members) await member.serves();
    const program = [
      nodeExecutable,
      join(__dirname, "partitioned-clients.mjs"),
      "nats://10.9.0.1:4222",
      "cut",
    ];
    const clients = app.spawn(program, "pipe");
    const output = new CapturedOutput(clients);
    const patience = { withinMs: 60_000 };
    const check = (isReached: () => boolean) => (): boolean => {
      if (!isReached()) throw new Error(output.stdout + output.stderr);
      return true;
    };
    await eventually(
      "the clients to be ready",
      patience,
      check(() => output.stdout === "ready\n"),
    );

    await network.separate(["m1"], ["m2", "m3"]);
    clients.stdin!.end("go\n");

    await eventually(
      "the clients to end",
      patience,
      check(() => clients.exitCode === 0),
    );
    expect(output.stdout.trim().split("\n").sort()).toEqual([
      "a plain client writes",
      "a serializable reader stays",
      "ready",
      "the library writes",
      "the lock is renewed",
      "the watch goes on",
    ]);
    expect(members[0]!.log).toContain("NATS clients that need one are sent to other members");
  }, 300_000);
});
