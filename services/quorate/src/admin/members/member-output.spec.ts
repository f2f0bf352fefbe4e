import type { MemberStatus } from "@quorate/client";
import { renderMemberAddition, renderStatus } from "./member-output";
import type { OutputFormat } from "../../output/output-format";

const STATUS: MemberStatus = {
  memberId: 11474789679860133653n,
  clusterId: 18313758221820662318n,
  leaderId: 11474789679860133653n,
  revision: 9,
  term: 2,
  raftIndex: 12,
  appliedIndex: 11,
  sizeBytes: 4096,
  version: "3.6.4",
  storageVersion: "3.6.0+quorate.3",
  isLearner: false,
  errors: [],
};

function outputOf(status: MemberStatus, format: OutputFormat): string {
  return Buffer.from(renderStatus(status, format)).toString();
}

describe("the output of status", () => {
  it("has etcdctl's names in JSON", () => {
    expect(outputOf(STATUS, "json")).toBe(
      '[{"Status":{"header":{"cluster_id":18313758221820662318,"member_id":11474789679860133653,"revision":9,"raft_term":2},' +
        '"version":"3.6.4","storageVersion":"3.6.0+quorate.3","dbSize":4096,"leader":11474789679860133653,' +
        '"raftIndex":12,"raftTerm":2,"raftAppliedIndex":11}}]\n',
    );
  });

  it.each([
    ["json", '"restarts":3'],
    ["fields", '\n"restarts" : 3\n'],
    ["simple", "\nrestarts      3\n"],
    ["table", "│ restarts      │ 3 "],
  ] as const)("shows a value that etcdctl does not know, as %s", (format, text) => {
    const status: MemberStatus & { readonly restarts: number } = { ...STATUS, restarts: 3 };
    expect(outputOf(status, format)).toContain(text);
  });
});

describe("the output of member add", () => {
  const memberOf = (id: bigint, name: string, isLearner = false) => ({
    ...{ id, name, isLearner, peerUrls: [`http://10.0.0.${id}:2380`], clientUrls: [] },
  });
  const header = { clusterId: 1n, memberId: 1n, revision: 1, term: 1 };
  const textOf = (
    member: ReturnType<typeof memberOf>,
    started: readonly string[],
    cluster?: string,
  ): string => {
    const members = [...started.map((name, at) => memberOf(BigInt(at + 1), name)), member];
    return Buffer.from(
      renderMemberAddition("new", { header, member, members, cluster }, "simple"),
    ).toString();
  };

  it("has a whole command for the start", () => {
    expect(textOf(memberOf(4n, ""), ["a", "b", "c"], "prod")).toContain("--initial-cluster-token prod ");
    expect(textOf(memberOf(4n, ""), ["a", "b", "c"])).toContain("--initial-cluster-token TOKEN ");
  });

  it("warns if the cluster has no majority until the new voter runs", () => {
    const warning = "The cluster takes no writes until new runs: 1 of 2 voters are no majority.";
    expect(textOf(memberOf(2n, ""), ["a"])).toContain(warning);
    expect(textOf(memberOf(2n, "", true), ["a"])).not.toContain("majority");
    expect(textOf(memberOf(4n, ""), ["a", "b", "c"])).not.toContain("majority");
  });
});
