import { plain, type Outcome, type Subject } from "../etcd/outcome";
import type { KvRequest } from "../etcd/request-generator";
import { FollowingReference } from "./following-reference";
import { put } from "./steps";

const TIMED_OUT: Outcome = { kind: "error", code: 14, text: "etcdserver: request timed out" };
const TOO_MANY: Outcome = { kind: "error", code: 8, text: "etcdserver: too many requests" };

/** A store that keeps each put under its revision, and refuses an empty key. */
class SmallStore {
  readonly keys: string[] = [];

  readonly ask: Subject = async ({ method, request }) => {
    await new Promise((resolve) => setImmediate(resolve)); // other calls run meanwhile
    if (method === "range") return this.#respond({ kvs: [this.#changeAt(Number(request.revision))] });
    if (method !== "put") throw new Error(`This store has no ${method}`);
    const key = Buffer.from(request.key!).toString();
    if (key === "") return { kind: "error", code: 3, text: "etcdserver: key is not provided" };
    this.keys.push(key);
    return this.#respond({});
  };

  #changeAt(revision: number): { readonly key: string } {
    return { key: plain(Buffer.from(this.keys[revision - 2]!)) as string };
  }

  #respond(body: Extract<Outcome, { readonly kind: "answer" }>["body"]): Outcome {
    return { kind: "answer", body, revision: this.keys.length + 1 };
  }
}

const putOf = (key: string): KvRequest => put({ key: Buffer.from(key) });

function build(settled: () => void = () => undefined) {
  const [quorate, etcd] = [new SmallStore(), new SmallStore()];
  const reference = new FollowingReference({
    etcd: etcd.ask,
    quorate: quorate.ask,
    settled: () => Promise.resolve(settled()),
  });
  /** Puts `key`; its client gets `outcome` in place of the response. */
  const write = async (key: string, outcome?: Outcome): Promise<void> => {
    const response = await quorate.ask(putOf(key));
    reference.note(putOf(key), outcome ?? response);
  };
  return { quorate, etcd, reference, write };
}

describe("the order of revisions that etcd gets", () => {
  it("includes a put that timed out and was applied", async () => {
    const { reference, etcd, write } = build();
    await write("a");
    await write("b", TIMED_OUT);
    await write("c");
    expect(await reference.followAll()).toEqual([]);
    expect(etcd.keys).toEqual(["a", "b", "c"]);
  });

  it("leaves out a put that timed out and was not applied", async () => {
    const { reference, etcd, write } = build();
    reference.note(putOf("b"), TIMED_OUT);
    await write("c");
    expect(await reference.followAll()).toEqual([]);
    expect(etcd.keys).toEqual(["c"]);
  });

  it("shows a put that was refused and applied all the same", async () => {
    const { reference, write } = build();
    await write("b", TOO_MANY);
    await write("c");
    await expect(reference.followAll()).rejects.toThrow("No request explains revision 2");
  });

  it("shows a put that timed out and was applied twice", async () => {
    const { reference, quorate, write } = build();
    await write("b", TIMED_OUT);
    await quorate.ask(putOf("b"));
    await write("c");
    await expect(reference.followAll()).rejects.toThrow("No request explains revision 3");
  });

  it("waits for a response that comes after that of a later put", async () => {
    const late: Outcome[] = [];
    const { reference, quorate, etcd, write } = build(() => reference.note(putOf("a"), late[0]!));
    late.push(await quorate.ask(putOf("a")));
    await write("b");
    expect(await reference.followAll()).toEqual([]);
    expect(etcd.keys).toEqual(["a", "b"]);
  });

  it("is the same when several refused requests are compared at once", async () => {
    const { reference, quorate, etcd, write } = build();
    for (const key of ["a", "b", "c"]) await write(key);
    const refused = await quorate.ask(putOf(""));
    const compare = () => reference.compare(putOf(""), refused, () => undefined);
    expect(await Promise.all([compare(), compare(), compare()])).toEqual([[], [], []]);
    expect(etcd.keys).toEqual(["a", "b", "c"]);
  });
});
