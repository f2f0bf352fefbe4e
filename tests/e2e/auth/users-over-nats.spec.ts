import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { prefix, QuorateClient } from "@quorate/client";

import { run } from "../../harness/child-process";
import { BrokerProbe, describeAttempt, type Attempt } from "../../harness/broker-probe";
import { eventually } from "../../harness/eventually";
import { GuardedApplication } from "../../harness/guarded-application";
import { GuardedCluster } from "../../harness/guarded-cluster";
import type { JsonWatch } from "../../harness/json-watch";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { untilWritable } from "../../harness/until-writable";

const WITHIN = { withinMs: 20_000 };
const START_MS = 60_000;
const DENIED = "etcdserver: permission denied";
const NOBODY = "etcdserver: user name is empty";

/** A cluster whose broker lets applications in, but not among its members. */
interface Deployment extends AsyncDisposable {
  readonly cluster: string;
  readonly brokerUrl: string;
  readonly brokerCredentials: string | undefined;
  /** A member's id in hexadecimal. */
  readonly member: string;
}

async function servicesApart(): Promise<Deployment> {
  const cluster = await GuardedCluster.start();
  await untilWritable(cluster.address, START_MS);
  return {
    cluster: cluster.name,
    brokerUrl: cluster.brokerUrl,
    brokerCredentials: cluster.credentials("client-app"),
    member: "a1",
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

async function memberWithBroker(
  flags: readonly string[] = [],
): Promise<Omit<Deployment, "brokerCredentials">> {
  const members = await MemberCluster.plan({ members: 1, flags: ["--event-subjects", "on", ...flags] });
  members.start("m1");
  const { address, natsUrl: brokerUrl } = members.planOf("m1");
  await untilWritable(address, START_MS);
  return {
    cluster: members.name,
    brokerUrl,
    member: "1",
    [Symbol.asyncDispose]: () => members[Symbol.asyncDispose](),
  };
}

async function memberWithSecrets(): Promise<Deployment> {
  const directory = await temporaryDirectory("applications");
  const args = ["broker-config", "--cluster", "any", "--out", directory.path, "--clients", "app"];
  const { exitCode, stderr } = await run(nodeExecutable, [serviceMain("quorate"), ...args], {
    timeoutMs: START_MS,
  });
  if (exitCode !== 0) throw new Error(`quorate broker-config failed: ${stderr}`);
  const secrets = join(directory.path, "credentials");
  const place = await memberWithBroker(["--nats-clients", secrets]);
  return {
    ...place,
    brokerCredentials: join(secrets, "client-app.nkey"),
    [Symbol.asyncDispose]: async () => {
      await place[Symbol.asyncDispose]();
      await directory[Symbol.asyncDispose]();
    },
  };
}

// Goal: whatever the broker permits, an application gets only what its user may read. Method: ann may read
// and write below open/. All ways over NATS are tried as her and as nobody, for keys below secret/, in both
// topologies. The tests build on each other.
describe.each([
  ["services apart, with quorate broker-config", servicesApart],
  [
    "a member with its own broker",
    async () => ({ ...(await memberWithBroker()), brokerCredentials: undefined }),
  ],
  ["a member whose applications have secrets", memberWithSecrets],
])("users over NATS: %s", (_topology, start) => {
  let place: Deployment;
  let app: GuardedApplication;
  let root: QuorateClient;
  let ann: QuorateClient;
  let tokens: { readonly root: string; readonly ann: string };
  /** Subjects of events that somebody could hear. */
  const heard: string[] = [];

  const login = (user?: string): Promise<QuorateClient> =>
    QuorateClient.connect({
      cluster: place.cluster,
      servers: place.brokerUrl,
      ...(place.brokerCredentials !== undefined && { credentialsFile: place.brokerCredentials }),
      ...(user !== undefined && { credentials: { user, password: user } }),
    });
  const tokenOf = async (name: string): Promise<string> => {
    const { text } = await app.call("auth.authenticate", { name, password: name });
    return (JSON.parse(text) as { readonly token: string }).token;
  };

  beforeAll(async () => {
    place = await start();
    app = await GuardedApplication.connect(place);
    await using anybody = await login();
    app.connection.subscribe(`quorate.${place.cluster}.event.>`, {
      callback: (_error, { subject }) => void heard.push(subject),
    });
    await eventually("events while there are no users", WITHIN, async () => {
      await anybody.put("open/1", "before");
      return heard.length > 0;
    });
    await anybody.put("secret/1", "before");
    const { auth } = anybody;
    await auth.addUser("root", "root");
    await auth.grantRole("root", "root");
    await auth.addRole("open");
    await auth.grantPermission("open", "readwrite", prefix("open/"));
    await auth.addUser("ann", "ann");
    await auth.grantRole("ann", "open");
    await auth.enable();
    [root, ann] = [await login("root"), await login("ann")];
    tokens = { root: await tokenOf("root"), ann: await tokenOf("ann") };
  }, 120_000);

  afterAll(async () => {
    await root?.close();
    await ann?.close();
    await app?.[Symbol.asyncDispose]();
    await place?.[Symbol.asyncDispose]();
  }, 30_000);

  const ended = async (watch: JsonWatch): Promise<string | undefined> => {
    await eventually("the watch to end", WITHIN, () => watch.reason !== undefined);
    return watch.reason;
  };

  it("lets a watch see only the keys that its user may read, also in history", async () => {
    const open = app.watch({ key: "open/", prefix: true, prev_kv: true }, tokens.ann);
    await eventually("the watch to begin", WITHIN, () => open.isCreated);
    const refused = [
      app.watch({ key: "open/", prefix: true }),
      app.watch({ key: "secret/1" }, tokens.ann),
      app.watch({ key: "secret/1", start_revision: 1, prev_kv: true }, tokens.ann),
      app.watch({ key: "open/", range_end: "\0" }, tokens.ann),
      app.watch({ prefix: true, start_revision: 1 }, tokens.ann),
      app.watch({ key: "open/1" }, `${tokens.ann}x`),
    ];
    const reasons = await Promise.all(refused.map(ended));
    expect(reasons).toEqual([NOBODY, DENIED, DENIED, DENIED, DENIED, "etcdserver: invalid auth token"]);
    expect(refused.flatMap(({ values }) => values)).toEqual([]);
    await root.put("open/1", "after");
    await eventually("the event", WITHIN, () => open.values.length > 0);
    expect(open.values).toEqual(["after"]);
  }, 60_000);

  it("serves the client library by the same rules", async () => {
    const { revision } = await root.put("open/2", "for ann");
    await using open = ann.watch(prefix("open/"), { fromRevision: revision });
    expect((await open.next()).value?.keyValue.text).toBe("for ann");
    await using secret = ann.watch("secret/1", { fromRevision: 1 });
    await expect(secret.next()).rejects.toMatchObject({ reason: "permission-denied" });
    const denied = { reason: "permission-denied" };
    await expect(ann.history("secret/1")).rejects.toMatchObject(denied);
    // The library sends these calls together, in batches.
    const calls = [
      ann.put("open/3", "mine"),
      ann.put("secret/1", "mine"),
      ann.get("secret/1"),
      ann.delete("secret/1"),
    ];
    const outcomes = (await Promise.allSettled(calls)).map(({ status }) => status);
    expect(outcomes).toEqual(["fulfilled", "rejected", "rejected", "rejected"]);
    expect((await root.get("secret/1"))?.text).toBe("before");
    await using anybody = await login();
    await using unknown = anybody.watch("open/1");
    await expect(unknown.next()).rejects.toMatchObject({ reason: "user-needed" });
  }, 60_000);

  it("tells nothing about locks and elections that the user may not read", async () => {
    const lease = await root.grantLease(60);
    const campaign = { name: "secret/e", lease: `${lease.id}`, value: "the leader's secret" };
    expect((await app.call("election.campaign", campaign, tokens.root)).error).toBe("");
    const attempts: readonly (readonly [method: string, request: object])[] = [
      ["kv.range", { key: "secret/1" }],
      ["kv.range", { key: "secret/1", revision: 2, serializable: true }],
      ["lock.lock", { name: "secret/l" }],
      ["election.leader", { name: "secret/e" }],
      ["election.campaign", { name: "secret/e", value: "x" }],
    ];
    for (const [token, error] of [
      [undefined, NOBODY],
      [tokens.ann, DENIED],
    ] as const) {
      for (const [method, request] of attempts)
        expect([method, await app.call(method, request, token)]).toEqual([method, { text: "", error }]);
      // To observe an election means to watch its keys.
      expect(await ended(app.watch({ key: "secret/e/", prefix: true, start_revision: 1 }, token))).toBe(
        error,
      );
    }
  }, 60_000);

  it("keeps applications away from the subjects on which members and gateways are trusted", async () => {
    await using probe = await BrokerProbe.connect(place.brokerUrl, place.brokerCredentials);
    const inside = `q.${place.cluster}`;
    const attempts: Attempt[] = [
      ...["read", "history", "feed", "backup", "propose"].map(
        (operation) =>
          ({ operation: "publish", subject: `${inside}.node.${place.member}.${operation}` }) as const,
      ),
      { operation: "publish", subject: `${inside}.watch.open` },
      { operation: "publish", subject: `${inside}.watch.stream.1` },
      ...["feed.*", "watch.to.*.*", "watch.open", "node.*.read"].map(
        (subject) => ({ operation: "subscribe", subject: `${inside}.${subject}`, queue: "none" }) as const,
      ),
    ];
    expect(await probe.denied(attempts)).toEqual(attempts.map(describeAttempt));
  });

  it("lets no application hear the responses to others", async () => {
    await using probe = await BrokerProbe.connect(place.brokerUrl, place.brokerCredentials);
    const inboxes = ["_INBOX.>", `quorate.${place.cluster}.inbox.>`, `quorate.${place.cluster}.inbox.*.>`];
    const attempts = inboxes.map((subject) => ({ operation: "subscribe", subject, queue: "none" }) as const);
    const hasSecret = place.brokerCredentials !== undefined;
    expect(await probe.denied(attempts)).toEqual(attempts.map(describeAttempt));
    if (hasSecret) await expect(BrokerProbe.connect(place.brokerUrl)).rejects.toThrow(/authorization/i);
  });

  it("publishes no changes, and says so", async () => {
    const { text } = await app.call("watch.stream.events", {});
    expect(JSON.parse(text)).toMatchObject({ event_subjects: "off" });
    const before = heard.length;
    const watch = app.watch({ key: "open/1" }, tokens.ann);
    await eventually("the watch to begin", WITHIN, () => watch.isCreated);
    await root.put("open/1", "unpublished");
    await eventually("the event", WITHIN, () => watch.values.length > 0);
    await app.connection.flush();
    expect(heard.slice(before)).toEqual([]);
  }, 30_000);

  it("ends the watches of a user whose permission goes, and delivers nothing afterwards", async () => {
    const [ofAnn, ofRoot] = [tokens.ann, tokens.root].map((token) =>
      app.watch({ key: "open/", prefix: true }, token),
    ) as [JsonWatch, JsonWatch];
    await using stream = ann.watch(prefix("open/"));
    await stream.started;
    await eventually("the watches to begin", WITHIN, () => ofAnn.isCreated && ofRoot.isCreated);
    await root.auth.revokeRole("ann", "open");
    const next = stream.next();
    await expect(next).rejects.toMatchObject({ reason: "permission-denied" });
    expect(await ended(ofAnn)).toBe(DENIED);
    await root.put("open/1", "too late for ann");
    await eventually("root's event", WITHIN, () => ofRoot.values.length > 0);
    await app.connection.flush();
    expect(ofAnn.values).toEqual([]);
    expect(ofRoot.reason).toBeUndefined();
    await root.auth.changePassword("root", "new");
    expect(await ended(ofRoot)).toBe("etcdserver: invalid auth token");
  }, 60_000);
});

describe("users over NATS with JSON Web Tokens", () => {
  it("don't lose a watch when other users change, although that ends their tokens", async () => {
    await using directory = await temporaryDirectory("jwt");
    const key = join(directory.path, "key");
    writeFileSync(key, "known to all members");
    await using place = await memberWithBroker(["--auth-token", `jwt,sign-method=HS256,priv-key=${key}`]);
    const { cluster, brokerUrl: servers } = place;
    await using anybody = await QuorateClient.connect({ cluster, servers });
    await anybody.auth.addUser("root", "root");
    await anybody.auth.grantRole("root", "root");
    await anybody.auth.enable();
    const credentials = { user: "root", password: "root" };
    await using root = await QuorateClient.connect({ cluster, servers, credentials });
    await using watch = root.watch("a");
    await watch.started;
    await root.put("a", "first");
    expect((await watch.next()).value?.keyValue.text).toBe("first");
    await root.auth.addUser("ann", "ann");
    await root.put("a", "second");
    expect((await watch.next()).value?.keyValue.text).toBe("second");
    await root.auth.removeUser("ann");
    await root.put("a", "third");
    expect((await watch.next()).value?.keyValue.text).toBe("third");
  }, 90_000);
});
