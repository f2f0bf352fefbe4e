import type { EtcdConfigurationChange, LoggedEntry, V2Request } from "@quorate/etcd-data";
import { EtcdMembers } from "./etcd-members";

const URL_OF = (id: bigint): string => `http://m${id}:2380`;

function entry(content: LoggedEntry["content"]): LoggedEntry {
  return { term: 1, index: 1, content };
}

function change(kind: EtcdConfigurationChange["kind"], memberId: bigint, context: object = {}): LoggedEntry {
  const given = { peerURLs: [URL_OF(memberId)], ...context };
  return entry({
    kind: "configuration",
    change: { kind, memberId, context: Buffer.from(JSON.stringify(given)) },
  });
}

function v2(method: string, path: string, value = "", more: Partial<V2Request> = {}): LoggedEntry {
  const plain = {
    isDirectory: false,
    isRecursive: false,
    isRefresh: false,
    prevValue: "",
    prevIndex: 0,
    time: 0,
  };
  const request = { method, path, value, prevExists: undefined, expiresAt: undefined, ...plain, ...more };
  return entry({ kind: "other", request: { kind: "v2", ...request } });
}

/** A snapshot file's store with these paths. */
function stored(nodes: Readonly<Record<string, string>>, learners: bigint[] = []) {
  type Node = { Path: string; Value: string; Children: Record<string, Node> | null };
  const root: Node = { Path: "", Value: "", Children: {} };
  for (const [path, value] of Object.entries(nodes)) {
    let node = root;
    for (const name of path.split("/").slice(1))
      node = (node.Children ??= {})[name] ??= { Path: `${node.Path}/${name}`, Value: "", Children: null };
    node.Value = value;
  }
  return { store: Buffer.from(JSON.stringify({ Root: root })), learners };
}

describe("the members of an etcd cluster", () => {
  it("come from a snapshot file, with their published attributes and the learners of Raft", () => {
    const members = new EtcdMembers();
    members.loadSnapshot(
      stored(
        {
          "/0/members/ffffffffffffffff/raftAttributes": '{"peerURLs":["http://a:1"]}',
          "/0/members/ffffffffffffffff/attributes": '{"name":"a","clientURLs":["http://a:2"]}',
          "/0/members/2/raftAttributes": '{"peerURLs":["http://b:1"]}',
          "/0/removed_members/3": "",
        },
        [2n],
      ),
    );
    const added = { name: "", peerUrls: ["http://b:1"], clientUrls: [], isLearner: true };
    const started = { name: "a", peerUrls: ["http://a:1"], clientUrls: ["http://a:2"], isLearner: false };
    expect(members.all).toEqual([
      { id: 2n, ...added },
      { id: 2n ** 64n - 1n, ...started },
    ]);
    expect([members.removed, members.voters, members.clientKeys(0)]).toEqual([[3n], [2n ** 64n - 1n], []]);
  });

  it.each<[string, LoggedEntry[], bigint[], bigint[]]>([
    ["are added", [change("add-voter", 3n)], [1n, 2n, 3n], []],
    ["are learners until they are promoted", [change("add-learner", 3n)], [1n, 2n], []],
    [
      "vote once they are promoted",
      [change("add-learner", 3n), change("add-voter", 3n, { isPromote: true })],
      [1n, 2n, 3n],
      [],
    ],
    ["are removed, once", [change("remove", 2n), change("remove", 2n)], [1n], [2n]],
    ["never come back", [change("remove", 2n), change("add-voter", 2n)], [1n], [2n]],
    ["have peer URLs of their own", [change("add-voter", 3n, { peerURLs: [URL_OF(1n)] })], [1n, 2n], []],
  ])("%s", (_what, entries, voters, removed) => {
    const members = new EtcdMembers();
    for (const each of [change("add-voter", 1n), change("add-voter", 2n), ...entries]) members.apply(each);
    expect([members.voters, members.removed]).toEqual([voters, removed]);
  });

  it("publish their names and client URLs", () => {
    const members = new EtcdMembers();
    members.apply(change("add-voter", 0xabn));
    members.apply(v2("PUT", "/0/members/ab/attributes", '{"name":"a","clientURLs":["http://a:2"]}'));
    expect(members.all).toMatchObject([{ name: "a", clientUrls: ["http://a:2"] }]);
  });

  it("are told apart from the keys of clients of etcd 2", () => {
    const members = new EtcdMembers();
    members.loadSnapshot(stored({ "/1/app/one": "1", "/0/version": "3.4.0" }));
    expect(members.clientKeys(0)).toHaveLength(1);
    members.apply(v2("DELETE", "/1/app", "", { isRecursive: true }));
    members.apply(v2("PUT", "/1/other/two"));
    members.apply(v2("PUT", "/0/version", "3.5.0"));
    expect(members.clientKeys(0)).toEqual(["/other/two"]);
  });

  it("don't count a key of etcd 2 that has expired since etcd stopped", () => {
    const members = new EtcdMembers();
    members.apply(v2("PUT", "/1/lock", "", { expiresAt: 5000 }));
    expect([members.clientKeys(4999), members.clientKeys(5000)]).toEqual([["/lock"], []]);
  });
});
