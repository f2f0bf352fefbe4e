import { connect, headers, type NatsConnection } from "nats";
import { EtcdObserve } from "../../harness/etcd-observe";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";

const WITHIN = { withinMs: 20_000 };
/** All tests share the processors. */
const START = { withinMs: 60_000 };
const base64 = (text: string): string => Buffer.from(text).toString("base64");

// Goal: once users have to log in, nobody hears of a change without permission, on any way. Method: watches
// from before, of every kind.
describe("a member with users", () => {
  let members: MemberCluster;
  let http: HttpCaller;
  let nats: NatsConnection;
  let root: Readonly<Record<string, string>> = {};

  beforeAll(async () => {
    members = await MemberCluster.plan({
      members: 1,
      flags: ["--event-subjects", "on", "--bcrypt-cost", "4"],
    });
    members.start("m1");
    http = new HttpCaller(members.planOf("m1").address);
    await eventually("the member to serve", START, async () => {
      const { status } = await http.post("/v3/kv/put", { key: base64("a") }).catch(() => ({ status: 0 }));
      return status === 200;
    });
    nats = await connect({ servers: members.planOf("m1").natsUrl });
  }, 70_000);

  afterAll(async () => {
    await nats?.close();
    await members?.[Symbol.asyncDispose]();
  });

  async function token(name: string): Promise<string> {
    const { json } = await http.post("/v3/auth/authenticate", { name, password: name });
    return (json as { readonly token: string }).token;
  }

  async function manage(path: string, body: object): Promise<void> {
    const { status, text } = await http.post(`/v3/auth/${path}`, body, root);
    expect([path, status, status === 200 ? "" : text]).toEqual([path, 200, ""]);
  }

  async function overNats(method: string, request: object, authorization?: string): Promise<string> {
    const sent = headers();
    sent.set("Content-Type", "text/json");
    if (authorization !== undefined) sent.set("Authorization", authorization);
    const response = await nats.request(`quorate.${members.name}.${method}`, JSON.stringify(request), {
      headers: sent,
      timeout: 10_000,
    });
    return response.headers?.get("Nats-Service-Error") ?? "";
  }

  it("ends the watches of those who may no longer read", async () => {
    const { address } = members.planOf("m1");
    const anonymous = new EtcdWatch(address);
    anonymous.create({ key: Buffer.from("a") });
    await anonymous.untilCreated();
    await http.post("/v3/kv/put", { key: base64("election/1"), value: base64("first") });
    const observer = new EtcdObserve(address, Buffer.from("election"));
    await observer.untilResponses(1);
    const heard: string[] = [];
    nats.subscribe(`quorate.${members.name}.event.>`, {
      callback: (_error, { subject }) => void heard.push(subject),
    });
    const watched: string[] = [];
    nats.subscribe("_INBOX.users", { callback: (_error, message) => void watched.push(message.string()) });
    const json = headers();
    json.set("Content-Type", "text/json");
    nats.publish(`quorate.${members.name}.watch.create`, '{"key":"a"}', {
      reply: "_INBOX.users",
      headers: json,
    });
    const puts = async (value: string): Promise<boolean> => {
      const { status } = await http.post("/v3/kv/put", { key: base64("a"), value: base64(value) }, root);
      return status === 200;
    };
    await eventually("events over NATS", WITHIN, async () => {
      await puts("open");
      return heard.length > 0 && watched.some((text) => text.includes("open"));
    });

    await manage("user/add", { name: "root", password: "root" });
    await manage("user/grant", { user: "root", role: "root" });
    await manage("role/add", { name: "reader" });
    await manage("role/grant", { name: "reader", perm: { permType: "READ", key: base64("a") } });
    await manage("user/add", { name: "ann", password: "ann" });
    await manage("user/grant", { user: "ann", role: "reader" });
    await manage("enable", {});
    root = { authorization: await token("root") };
    const ann = new EtcdWatch(address, { token: await token("ann") });
    ann.create({ key: Buffer.from("a") });
    await ann.untilCreated();

    const reasonOf = ({ responses }: EtcdWatch): string | undefined =>
      responses.find(({ canceled }) => canceled)?.cancelReason;
    await eventually("the watches without a user to end", WITHIN, () => {
      const isEnded = watched.some((text) => text.includes("etcdserver: user name is empty"));
      return isEnded && reasonOf(anonymous) !== undefined && observer.ended !== undefined;
    });
    expect(observer.ended?.text).toBe("etcdserver: user name is empty");
    observer.close();
    expect(reasonOf(anonymous)).toBe(
      "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
    );
    const heardBefore = heard.length;
    await puts("for ann");
    await eventually("ann's event", WITHIN, () => ann.events.length > 0);
    await manage("user/revoke", { name: "ann", role: "reader" });
    await eventually("ann's watch to end", WITHIN, () => reasonOf(ann) !== undefined);
    expect(reasonOf(ann)).toBe("rpc error: code = PermissionDenied desc = etcdserver: permission denied");
    await puts("secret");
    await nats.flush();
    expect(heard.length).toBe(heardBefore);
    const everything = [...anonymous.events, ...ann.events].map(({ kv }) =>
      Buffer.from(kv?.value ?? []).toString(),
    );
    expect(everything.filter((value) => value === "secret" || value === "for ann")).toEqual(["for ann"]);
    expect(watched.join()).not.toMatch(/secret|for ann/);
    anonymous.close();
    ann.close();
  }, 60_000);

  it.each([
    ["role", "role/delete", { role: "guests" }],
    ["user", "user/delete", { name: "guest" }],
  ])("ends a watch when its %s is deleted", async (_what, path, request) => {
    await manage("role/add", { name: "guests" });
    await manage("role/grant", { name: "guests", perm: { permType: "READ", key: base64("a") } });
    await manage("user/add", { name: "guest", password: "guest" });
    await manage("user/grant", { user: "guest", role: "guests" });
    const watch = new EtcdWatch(members.planOf("m1").address, { token: await token("guest") });
    try {
      watch.create({ key: Buffer.from("a") });
      await watch.untilCreated();
      await manage(path, request);
      await eventually("the watch to end", WITHIN, () => watch.responses.some(({ canceled }) => canceled));
      expect(watch.responses.at(-1)?.cancelReason).toBe(
        "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
      );
      await http.post("/v3/kv/put", { key: base64("a"), value: base64("secret") }, root);
      expect(watch.events).toEqual([]);
    } finally {
      watch.close();
      // One of them is gone already.
      await http.post("/v3/auth/user/delete", { name: "guest" }, root);
      await http.post("/v3/auth/role/delete", { role: "guests" }, root);
    }
  });

  it("delivers nothing that is written right after a revocation, and keeps the watches of others", async () => {
    const { address } = members.planOf("m1");
    await manage("user/grant", { user: "ann", role: "reader" });
    const [ann, ofRoot] = [
      new EtcdWatch(address, { token: await token("ann") }),
      new EtcdWatch(address, root),
    ];
    const overBroker: string[] = [];
    nats.subscribe("_INBOX.ann", { callback: (_error, message) => void overBroker.push(message.string()) });
    const sent = headers();
    sent.set("Content-Type", "text/json");
    sent.set("Authorization", await token("ann"));
    nats.publish(`quorate.${members.name}.watch.create`, '{"key":"a"}', {
      reply: "_INBOX.ann",
      headers: sent,
    });
    try {
      for (const watch of [ann, ofRoot]) watch.create({ key: Buffer.from("a") });
      await Promise.all([ann.untilCreated(), ofRoot.untilCreated()]);
      await eventually("the watch over NATS", WITHIN, () => overBroker.length > 0);
      await manage("user/revoke", { name: "ann", role: "reader" });
      await http.post("/v3/kv/put", { key: base64("a"), value: base64("secret") }, root);
      await eventually("root's event", WITHIN, () => ofRoot.events.length > 0);
      await eventually(
        "ann's watches to end",
        WITHIN,
        () => ann.responses.length > 1 && overBroker.join().includes("denied"),
      );
      expect([ann.events, overBroker.join().includes("secret")]).toEqual([[], false]);
    } finally {
      ann.close();
      ofRoot.close();
    }
  }, 60_000);

  it("takes calls over NATS only with a token", async () => {
    const put = { key: "n", value: "1" };
    expect(await overNats("kv.put", put)).toBe("etcdserver: user name is empty");
    expect(await overNats("kv.put", put, root["authorization"])).toBe("");
    expect(await overNats("kv.put", put, `${root["authorization"]}x`)).toBe("etcdserver: invalid auth token");
    expect(await overNats("kv.put", put, await token("ann"))).toBe("etcdserver: permission denied");
  });

  it("knows its users and their tokens after a restart", async () => {
    await members.stop("m1");
    members.start("m1");
    await eventually("root's token to hold", START, async () => {
      const { status } = await http.post("/v3/auth/user/list", {}, root).catch(() => ({ status: 0 }));
      return status === 200;
    });
    expect((await http.post("/v3/kv/range", { key: base64("a") })).json).toMatchObject({ code: 3 });
  }, 80_000);
});
