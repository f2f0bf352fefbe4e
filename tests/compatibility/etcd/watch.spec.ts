import { etcdserverpb } from "@quorate/protocol";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { EtcdServer } from "../../harness/etcd-server";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { whereEtcdIsInstalled } from "./etcd-installed";
import { command, etcdctl } from "./etcdctl-script";
import { plain, type Plain } from "./outcome";

const { FilterType } = etcdserverpb.WatchCreateRequest;

function key(text: string): Buffer {
  return Buffer.from(text);
}

/** The steps of a scene, which are played on both servers. */
interface Scene {
  readonly watch: EtcdWatch;
  readonly client: EtcdClient;
  /** The revision at the start of the scene. */
  readonly revision: number;
  /** Waits until the stream has this many responses in total. */
  responses(count: number): Promise<void>;
  /** Requests progress until a response comes, because a server may drop a request. */
  progress(): Promise<void>;
}

const scenes: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  "events of one key, live": async ({ watch, client, responses }) => {
    watch.create({ key: key("a") });
    await responses(1);
    await client.put({ key: key("a"), value: key("1") });
    await client.put({ key: key("b"), value: key("2") });
    await client.put({ key: key("a"), value: key("3") });
    await client.deleteRange({ key: key("a") });
    await client.deleteRange({ key: key("a") });
    await responses(4);
  },
  "a prefix with previous values": async ({ watch, client, responses }) => {
    await client.put({ key: key("p/1"), value: key("old") });
    watch.create({ key: key("p/"), rangeEnd: key("p0"), prevKv: true });
    await responses(1);
    await client.put({ key: key("p/1"), value: key("new") });
    await responses(2);
    await client.put({ key: key("p/2"), value: key("first") });
    await responses(3);
    await client.deleteRange({ key: key("p/"), rangeEnd: key("p0") });
    await responses(4);
  },
  "a transaction is one response": async ({ watch, client, responses }) => {
    watch.create({ key: key("\0"), rangeEnd: key("\0") });
    await responses(1);
    const put = (name: string) => ({ requestPut: { key: key(name), value: key("t") } });
    await client.txn({ success: [put("t2"), put("t1"), { requestDeleteRange: { key: key("none") } }] });
    await responses(2);
  },
  "history, then live": async ({ watch, client, responses, revision }) => {
    for (const value of ["1", "2", "3"]) await client.put({ key: key("h"), value: key(value) });
    await client.deleteRange({ key: key("h") });
    watch.create({ key: key("h"), startRevision: revision + 2, prevKv: true });
    await responses(2);
    await client.put({ key: key("h"), value: key("4") });
    await responses(3);
  },
  "a start in the future": async ({ watch, client, responses, revision }) => {
    watch.create({ key: key("f"), startRevision: revision + 3 });
    await responses(1);
    for (const value of ["1", "2", "3"]) await client.put({ key: key("f"), value: key(value) });
    await responses(2);
  },
  filters: async ({ watch, client, responses }) => {
    watch.create({ key: key("x"), filters: [FilterType.NOPUT] });
    watch.create({ key: key("x"), filters: [FilterType.NODELETE] });
    await responses(2);
    await client.put({ key: key("x"), value: key("1") });
    await responses(3);
    await client.deleteRange({ key: key("x") });
    await responses(4);
  },
  "ids: chosen, given, used twice, used again": async ({ watch, responses }) => {
    watch.create({ key: key("i"), watchId: 1 });
    await responses(1);
    watch.create({ key: key("i") });
    await responses(2);
    watch.create({ key: key("i") });
    await responses(3);
    watch.create({ key: key("i"), watchId: 1 });
    await responses(4);
    watch.send({ cancelRequest: { watchId: 1 } });
    await responses(5);
    watch.send({ cancelRequest: { watchId: 77 } });
    watch.create({ key: key("i"), watchId: 1 });
    await responses(6);
    watch.create({ key: key("i"), watchId: -9 });
    await responses(7);
  },
  "an empty range": async ({ watch, responses }) => {
    watch.create({ key: key("b"), rangeEnd: key("a") });
    await responses(1);
    watch.create({ key: key("b"), rangeEnd: key("b") });
    await responses(2);
  },
  "no key at all is the first key": async ({ watch, client, responses }) => {
    watch.create({});
    await responses(1);
    await client.put({ key: key("\0"), value: key("first") });
    await responses(2);
  },
  "requests of no kind are ignored": async ({ watch, responses }) => {
    watch.send({});
    watch.create({ key: key("k") });
    await responses(1);
  },
  "nothing after a cancel": async ({ watch, client, responses }) => {
    watch.create({ key: key("c") });
    watch.create({ key: key("c") });
    await responses(2);
    watch.send({ cancelRequest: { watchId: 0 } });
    await responses(3);
    await client.put({ key: key("c"), value: key("1") });
    await responses(4);
  },
  "goes on after the client has said its last": async ({ watch, client, responses }) => {
    watch.create({ key: key("l") });
    await responses(1);
    watch.halfClose();
    await client.put({ key: key("l"), value: key("1") });
    await responses(2);
  },
  progress: async ({ watch, client, responses, progress }) => {
    watch.create({ key: key("q") });
    await responses(1);
    await client.put({ key: key("other"), value: key("1") });
    await client.put({ key: key("q"), value: key("1") });
    await responses(2);
    await progress();
  },
  "progress while nothing is written": async ({ watch, responses, progress }) => {
    watch.create({ key: key("idle") });
    watch.create({ key: key("idle too") });
    await responses(2);
    await progress();
  },
  "previous values that are compacted, live and in history": async ({
    watch,
    client,
    responses,
    revision,
  }) => {
    watch.create({ key: key("v"), prevKv: true });
    await responses(1);
    for (const value of ["1", "2", "3", "4"]) await client.put({ key: key("v"), value: key(value) });
    await responses(5);
    await client.compact({ revision: revision + 3 });
    // Its event shows that the fan-out has heard of the compaction, too.
    await client.put({ key: key("v"), value: key("5") });
    await responses(6);
    watch.create({ key: key("v"), startRevision: revision + 3, prevKv: true });
    await responses(8);
    await client.compact({ revision: revision + 4 });
    await client.put({ key: key("v"), value: key("6") });
    await responses(10);
    await client.deleteRange({ key: key("v") });
    await responses(12);
  },
  "all fields of events": async ({ watch, client, responses, revision }) => {
    const ID = 4000 + revision;
    await client.call(etcdMethods.leaseGrant, { ID, TTL: 1000 });
    watch.create({ key: key("e"), rangeEnd: key("f"), prevKv: true });
    await responses(1);
    await client.put({ key: key("e"), value: key("1"), lease: ID });
    await client.put({ key: key("e"), ignoreValue: true });
    await client.put({ key: key("e"), value: key(""), lease: ID });
    await client.put({ key: key("e"), value: key("2"), ignoreLease: true });
    await client.txn({
      success: [
        { requestDeleteRange: { key: key("e") } },
        { requestPut: { key: key("e1"), value: key("3"), lease: ID } },
      ],
    });
    await client.call(etcdMethods.leaseRevoke, { ID });
    await responses(7);
    watch.create({ key: key("e"), rangeEnd: key("f"), startRevision: revision + 1, prevKv: true });
    await responses(9);
  },
  "start revisions at the border of the present": async ({ watch, client, responses, revision }) => {
    await client.put({ key: key("s"), value: key("1") });
    for (const startRevision of [0, revision + 1, revision + 2, revision + 3]) {
      const before = watch.responses.length;
      watch.create({ key: key("s"), startRevision });
      await responses(before + (startRevision === revision + 1 ? 2 : 1));
    }
    await client.put({ key: key("s"), value: key("2") });
    await client.put({ key: key("s"), value: key("3") });
    await responses(5 + 3 + 4);
  },
  "filters in history": async ({ watch, client, responses, revision }) => {
    await client.put({ key: key("n"), value: key("1") });
    await client.deleteRange({ key: key("n") });
    await client.put({ key: key("n"), value: key("2") });
    for (const filters of [[FilterType.NOPUT], [FilterType.NODELETE]]) {
      const before = watch.responses.length;
      watch.create({ key: key("n"), startRevision: revision + 1, filters });
      await responses(before + 2);
    }
    watch.create({
      key: key("n"),
      startRevision: revision + 1,
      filters: [FilterType.NOPUT, FilterType.NODELETE],
    });
    await responses(5);
  },
  "a large revision, in fragments": async ({ watch, client, responses }) => {
    const names = Array.from({ length: 40 }, (_, at) => key(`g/${100 + at}`));
    for (const name of names) await client.put({ key: name, value: Buffer.alloc(100_000, name) });
    watch.create({ key: key("g/"), rangeEnd: key("g0"), prevKv: true, fragment: true });
    await responses(1);
    await client.deleteRange({ key: key("g/"), rangeEnd: key("g0") });
    await responses(3);
  },
  "compaction behind, at and before the start": async ({ watch, client, responses, revision }) => {
    for (const value of ["1", "2", "3"]) await client.put({ key: key("o"), value: key(value) });
    await client.deleteRange({ key: key("o") });
    // Compacts to before the delete, because etcd before 3.5.18 loses a delete at the compacted revision.
    await client.compact({ revision: revision + 3 });
    watch.create({ key: key("o"), startRevision: revision + 2 });
    await responses(2);
    watch.create({ key: key("o"), startRevision: revision + 3 });
    await responses(4);
    watch.send({ cancelRequest: { watchId: 0 } });
    await responses(5);
  },
};

// The responses of a real etcd to the same requests are the expected ones.
whereEtcdIsInstalled("Watch compared with etcd", () => {
  let etcd: EtcdServer;
  let members: MemberCluster;
  /** The address of a `quorate member`. */
  let quorate: string;

  beforeAll(async () => {
    [etcd, members] = await Promise.all([EtcdServer.start(1), MemberCluster.plan({ members: 1 })]);
    members.startInitialMembers();
    quorate = members.planOf(await members.leader()).address;
  }, 60_000);

  afterAll(() => Promise.all([etcd[Symbol.asyncDispose](), members[Symbol.asyncDispose]()]), 30_000);

  it.each(Object.keys(scenes))(
    "answers alike: %s",
    async (name) => {
      const [expected, actual] = await Promise.all(
        [etcd.address, quorate].map((address) => play(address, scenes[name]!)),
      );
      expect(actual).toEqual(expected);
    },
    30_000,
  );

  it("makes etcdctl watch print the same as etcd does", async () => {
    const revisions = await Promise.all(
      [etcd.address, quorate].map(async (address) => {
        const { stdout } = await etcdctl(address, command("put", "ctl/a", "1", "-w", "json"));
        for (const args of [
          ["put", "ctl/a", "2"],
          ["put", "ctl/b", "3"],
          ["del", "ctl/a"],
        ])
          await etcdctl(address, command(...args));
        return (JSON.parse(stdout) as { header: { revision: number } }).header.revision;
      }),
    );
    expect(revisions[1]).toBe(revisions[0]);
    const rev = `--rev=${revisions[0]}`;
    const lines = [
      command("watch", "ctl/", "--prefix", rev, "--prev-kv", "-w", "simple"),
      command("watch", "ctl/", "--prefix", rev, "-w", "fields"),
      command("watch", "ctl/a", rev, "-w", "json"),
      command("watch", "ctl/a", "ctl/b", rev),
    ];
    for (const line of lines) {
      const [expected, actual] = await Promise.all(
        [etcd.address, quorate].map((address) => etcdctl(address, { ...line, timeoutMs: 1500 })),
      );
      expect(actual!.stdout).toBe(expected!.stdout);
      expect(actual!.stdout.length).toBeGreaterThan(20);
    }
  }, 60_000);
});

async function play(address: string, scene: (scene: Scene) => Promise<void>): Promise<unknown[]> {
  const client = new EtcdClient({ address });
  const watch = new EtcdWatch(address);
  const responses = (count: number): Promise<void> => watch.untilResponses(count);
  const progress = async (): Promise<void> => {
    const before = watch.responses.length;
    await eventually("progress", { withinMs: 10_000, everyMs: 200 }, () => {
      if (watch.responses.length > before) return true;
      watch.send({ progressRequest: {} });
      return false;
    });
  };
  try {
    const { header } = await client.range({ key: key("none") });
    await scene({ watch, client, revision: Number(header?.revision), responses, progress });
    // The order among watchers is open.
    return watch.responses.toSorted((a, b) => Number(a.watchId) - Number(b.watchId)).map(comparable);
  } finally {
    watch.close();
    client.close();
  }
}

/** Removes fields that differ between any two clusters. */
function comparable({ header, ...response }: etcdserverpb.WatchResponse): Plain {
  return plain({ ...response, revision: header?.revision })!;
}
