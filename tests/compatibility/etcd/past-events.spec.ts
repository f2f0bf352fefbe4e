import { join } from "node:path";
import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdServer, etcdProgram } from "../../harness/etcd-server";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

// Goal: the commands that replay past events get all of them and end, whichever server is at --endpoints.
// Method: the same commands against Quorate and against two releases of etcd, which differ in their responses
// to progress requests.

const WITHIN_MS = 20_000;
jest.setTimeout(3 * WITHIN_MS);

/** etcd sends at most 1000 revisions in one response. */
const MANY_REVISIONS = 1100;
const TOOLS_OF_35 = process.env["TOOLS_OF_ETCD_35"];

type Start = (owned: AsyncDisposableStack) => Promise<string>;

const etcd = (program: string | undefined): Start | undefined =>
  program ? async (owned) => owned.use(await EtcdServer.start(1, [], { program })).address : undefined;

const SERVERS: Readonly<Record<string, Start | undefined>> = {
  Quorate: async (owned) => owned.use(await QuorateCluster.start({ members: 1 })).address(),
  "the installed etcd": etcd(etcdProgram()),
  "etcd 3.5": etcd(TOOLS_OF_35 && join(TOOLS_OF_35, "etcd")),
};

for (const [name, start] of Object.entries(SERVERS)) {
  (start === undefined ? describe.skip : describe)(`past events at ${name}`, () => {
    const owned = new AsyncDisposableStack();
    let address: string;
    let client: EtcdClient;

    const quorate = (line: string): Promise<ProcessResult> =>
      run(nodeExecutable, [serviceMain("quorate"), ...line.split(" "), "--endpoints", address], {
        timeoutMs: WITHIN_MS,
      });
    const put = async (key: string, value = "v"): Promise<number> =>
      Number((await client.put({ key: Buffer.from(key), value: Buffer.from(value) })).header?.revision);
    const remove = async (key: string): Promise<number> =>
      Number((await client.deleteRange({ key: Buffer.from(key) })).header?.revision);

    beforeAll(async () => {
      address = await start!(owned);
      client = owned.adopt(new EtcdClient({ address }), (opened) => opened.close());
    });
    afterAll(() => owned.disposeAsync());

    describe.each(["whole", "compacted"])("with a %s history", (kind) => {
      beforeAll(async () => {
        await put("other");
        const revision = await put("other");
        if (kind === "compacted") await client.compact({ revision });
      });

      it("history prints all versions of a key, and none of other keys", async () => {
        const key = `${kind}/versions`;
        const first = await put(key, "one");
        await Promise.all(Array.from({ length: MANY_REVISIONS }, () => put(`${key}-other`)));
        const deleted = await remove(key);
        await put("other");
        expect(await quorate(`history ${key}`)).toMatchObject({
          exitCode: 0,
          stdout: `DELETE at revision ${deleted}\nPUT at revision ${first}\none\n`,
        });
      });

      it("undelete finds a deletion at the newest revision", async () => {
        const key = `${kind}/newest/a`;
        await put(key);
        const deleted = await remove(key);
        expect(await quorate(`undelete --prefix ${kind}/newest/`)).toMatchObject({
          exitCode: 0,
          stdout: `${deleted} ${key}\n`,
        });
      });

      it("undelete ends with an error for a range without events", async () => {
        await put("other");
        expect(await quorate("undelete --prefix unused/")).toMatchObject({ exitCode: 1, stdout: "" });
      });

      it("undelete --plan leaves a key alone that was deleted after the plan", async () => {
        const [lost, unwanted] = [`${kind}/plan/lost`, `${kind}/plan/unwanted`];
        await put(lost);
        const undo = `undelete --prefix ${kind}/plan/ --as-of ${await put(unwanted)}`;
        await remove(lost);
        const [plan] = /--plan \S+/.exec((await quorate(undo)).stderr)!;
        await remove(unwanted);
        await put("other");
        expect(await quorate(`${undo} --yes ${plan}`)).toMatchObject({ exitCode: 1 });
        const { kvs } = await client.range({ key: Buffer.from(lost), rangeEnd: Buffer.from(`${unwanted}0`) });
        expect(kvs.map(({ key }) => Buffer.from(key ?? []).toString())).toEqual([lost]);
      });
    });

    it("history ends if the newest revision is compacted", async () => {
      const revision = await put("last", "one");
      await client.compact({ revision });
      expect(await quorate("history last")).toMatchObject({
        exitCode: 0,
        stdout: `PUT at revision ${revision}\none\n`,
      });
    });
  });
}
