import { execFileSync } from "node:child_process";
import type { ResponseHeader } from "@quorate/client";
import { renderMemberAddition } from "./admin/members/member-output";
import { nextSteps } from "./admin/restore/next-steps";
import { devClusterCommand } from "./connection/hints";

/** Returns the words that a shell makes of a command, from `first` on. */
function pasted(command: string, first: string): string[] {
  const script = `printf '%s\\n' ${command.slice(command.indexOf(first))}`;
  return execFileSync("sh", ["-c", script], { encoding: "utf8" }).trimEnd().split("\n");
}

describe("a command in a hint keeps the user's values when it is pasted", () => {
  it("for the other members of a restore", () => {
    const members = ["m1", "m 2"].map((name, at) => ({ name, id: BigInt(at + 1), peerUrls: [] }));
    const layout = {
      cluster: "c",
      clusterId: 1n,
      members,
      memberDirectories: [{ memberId: 1n, directory: "" }],
      startCommand: "",
    };
    const initialCluster = "m1=http://[::1]:2380,m 2=http://m2:2380";
    const steps = nextSteps({ layout: "member", initialCluster }, layout, undefined);
    expect(pasted(steps, "--initial-cluster ").slice(0, 2)).toEqual(["--initial-cluster", initialCluster]);
  });

  it("for a development cluster", () => {
    expect(pasted(devClusterCommand("/ann's $data", "dev", "/work"), "--data-dir")).toEqual([
      "--data-dir",
      "/ann's $data",
    ]);
  });

  it("for an added member", () => {
    const member = { id: 2n, name: "", peerUrls: ["http://[::1]:2380"], clientUrls: [], isLearner: true };
    const first = { ...member, id: 1n, name: "m1", peerUrls: ["http://m1:2380"], isLearner: false };
    const header = { clusterId: 1n, memberId: 1n, revision: 0, term: 1 } as ResponseHeader;
    const output = renderMemberAddition("m 2", { header, member, members: [first, member] }, "simple");
    const words = pasted(Buffer.from(output).toString(), "--name");
    expect([words[1], words.at(-1)]).toEqual(["m 2", "m1=http://m1:2380,m 2=http://[::1]:2380"]);
  });
});
