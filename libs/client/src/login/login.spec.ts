import { copyBytes, seededPrng, VirtualTime } from "@quorate/base";
import {
  decodeBatchRequest,
  encodeBatchResponse,
  etcdserverpb,
  parseClusterName,
  type BatchCallResult,
} from "@quorate/protocol";
import { MemoryNetwork } from "../../../transport/testing/memory-network";
import type { InboundMessage } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import type { ClientOptions } from "../connection/connect-options";
import { QuorateClient } from "../quorate-client";
import { ScriptedFanout } from "../../testing/scripted-fanout";
import { AccessError } from "../calls/access-error";

const DENIED = "etcdserver: permission denied";
const INVALID = "etcdserver: invalid auth token";
const EMPTY = "etcdserver: user name is empty";
const WRONG = "etcdserver: authentication failed, invalid user ID or password";
const NOT_ENABLED = "etcdserver: authentication is not enabled";
const subjects = new Subjects(parseClusterName("test"));

/** A cluster with the user ann. Her tokens are numbered, and only the newest one holds. */
class GuardedCluster {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  readonly gateway = this.network.connect("gateway");
  readonly fanout = new ScriptedFanout({ source: 1, revision: 5 }, { transport: this.gateway, subjects });
  password = "secret";
  isEnabled = true;
  /** A reason for refusing those who have logged in. */
  refusal: string | undefined;
  logins = 0;
  /** So many of the next tokens end before their first use. */
  shortTokens = 0;
  /** The calls that took effect. */
  carriedOut = 0;
  #token: string | undefined;

  constructor() {
    this.fanout.authErrorFor = (token) => this.#refusalOf(token);
    this.gateway.subscribe(subjects.api("auth", "authenticate"), (message) => this.#authenticate(message));
    this.gateway.subscribe(subjects.api("kv", "batch"), ({ payload, reply, headers }) => {
      const responses = decodeBatchRequest(copyBytes(payload)).map(() =>
        this.#respondTo(headers?.["Authorization"]),
      );
      this.gateway.publish(reply!, encodeBatchResponse(responses));
    });
    this.gateway.subscribe(subjects.api("lease", "revoke"), ({ reply, headers }) => {
      const response = this.#respondTo(headers?.["Authorization"]);
      if (response.ok) this.gateway.publish(reply!, response.bytes);
      else this.#refuse(reply!, response.message);
    });
  }

  client(credentials?: ClientOptions["credentials"]): QuorateClient {
    return new QuorateClient(
      { cluster: "test", timeoutMs: 1000, ...(credentials !== undefined && { credentials }) },
      { transport: this.network.connect("client"), clock: this.time, scheduler: this.time },
    );
  }

  endTokens(): void {
    this.#token = undefined;
  }

  /** Lets virtual time pass until `promise` has settled. */
  async outcomeOf(promise: Promise<unknown>): Promise<unknown> {
    let outcome: { readonly value: unknown } | undefined;
    promise.then(
      (value) => (outcome = { value }),
      (value: unknown) => (outcome = { value }),
    );
    for (let turn = 0; turn < 10_000; turn += 1) {
      for (let microtask = 0; microtask < 20; microtask += 1) await Promise.resolve();
      if (outcome !== undefined) return outcome.value;
      this.time.step();
    }
    throw new Error("The promise never settled");
  }

  #authenticate({ payload, reply }: InboundMessage): void {
    const { name, password } = etcdserverpb.AuthenticateRequest.decode(copyBytes(payload));
    this.logins += 1;
    if (!this.isEnabled) return this.#refuse(reply!, NOT_ENABLED);
    if (name !== "ann" || password !== this.password) return this.#refuse(reply!, WRONG);
    this.#token = `token-${this.logins}`;
    this.gateway.publish(reply!, etcdserverpb.AuthenticateResponse.encode({ token: this.#token }).finish());
    if (this.shortTokens-- > 0) this.endTokens();
  }

  #respondTo(token: string | undefined): BatchCallResult {
    const message = this.#refusalOf(token);
    if (message !== undefined) return { ok: false, code: 3, message, unknownOutcome: false };
    this.carriedOut += 1;
    return { ok: true, bytes: new Uint8Array(0) };
  }

  #refusalOf(token: string | undefined): string | undefined {
    if (!this.isEnabled) return undefined;
    if (token === undefined) return EMPTY;
    return token === this.#token ? this.refusal : INVALID;
  }

  #refuse(reply: string, text: string): void {
    const headers = { "Nats-Service-Error-Code": "3", "Nats-Service-Error": text };
    this.gateway.publish(reply, new Uint8Array(0), { headers });
  }
}

const ann = { user: "ann", password: "secret" };

describe("a client with credentials", () => {
  let cluster: GuardedCluster;

  beforeEach(() => {
    cluster = new GuardedCluster();
  });

  it("logs in once for all calls, also those of its namespaces", async () => {
    const client = cluster.client(ann);
    const calls = [client.put("a", "1"), client.namespace("b/").put("b", "1"), client.revokeLease(1n)];
    expect(await cluster.outcomeOf(Promise.all(calls))).toHaveLength(3);
    await cluster.outcomeOf(client.get("a"));
    expect([cluster.logins, cluster.carriedOut]).toEqual([1, 4]);
  });

  it("sends writes again after one new login when their token has ended", async () => {
    const client = cluster.client(ann);
    await cluster.outcomeOf(client.put("a", "1"));
    cluster.endTokens();
    const calls = [client.put("a", "2"), client.delete("b"), client.revokeLease(1n)];
    expect(await cluster.outcomeOf(Promise.all(calls))).toHaveLength(3);
    expect([cluster.logins, cluster.carriedOut]).toEqual([2, 4]);
  });

  it("gives up when a new token is refused, too", async () => {
    cluster.refusal = INVALID;
    const error = await cluster.outcomeOf(cluster.client(ann).put("a", "1"));
    expect(error).toBeInstanceOf(AccessError);
    expect(error).toMatchObject({ reason: "invalid-token", outcome: "definite" });
    expect(cluster.logins).toBe(2);
    expect(await cluster.outcomeOf(cluster.client(ann).watch("a").next())).toMatchObject({
      reason: "invalid-token",
    });
    expect(cluster.logins).toBe(4);
  });

  it("tells a wrong password from a missing permission", async () => {
    const stranger = cluster.client({ ...ann, password: "guess" });
    expect(await cluster.outcomeOf(stranger.get("a"))).toMatchObject({ reason: "wrong-password" });
    cluster.refusal = DENIED;
    expect(await cluster.outcomeOf(cluster.client(ann).get("a"))).toMatchObject({
      reason: "permission-denied",
    });
    expect([cluster.logins, cluster.carriedOut]).toEqual([2, 0]);
  });

  it("asks its function for a new password at each login", async () => {
    const client = cluster.client(() => Promise.resolve({ user: "ann", password: cluster.password }));
    await cluster.outcomeOf(client.put("a", "1"));
    cluster.password = "changed";
    cluster.endTokens();
    await cluster.outcomeOf(client.put("a", "2"));
    expect(cluster.carriedOut).toBe(2);
  });

  it("rejects calls with the reason why its function has failed", async () => {
    const cause = new Error("no such file");
    const client = cluster.client(() => Promise.reject(cause));
    expect(await cluster.outcomeOf(client.put("a", "1"))).toMatchObject({ code: "UNAUTHENTICATED", cause });
    const empty = cluster.client(() => ({}) as never);
    expect(await cluster.outcomeOf(empty.put("a", "1"))).toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("goes on without a login until the cluster wants one", async () => {
    cluster.isEnabled = false;
    const client = cluster.client(ann);
    await cluster.outcomeOf(client.put("a", "1"));
    await cluster.outcomeOf(client.put("a", "2"));
    expect(cluster.logins).toBe(1);
    cluster.isEnabled = true;
    await cluster.outcomeOf(client.put("a", "3"));
    expect([cluster.logins, cluster.carriedOut]).toEqual([2, 3]);
  });

  it("reports a call whose time ends during the login as without effect", async () => {
    const client = cluster.client(() => new Promise(() => undefined));
    const error = await cluster.outcomeOf(client.put("a", "1", { timeoutMs: 10 }));
    expect(error).toMatchObject({ code: "DEADLINE_EXCEEDED", outcome: "definite" });
  });

  it("refuses credentials of another shape, without showing them", () => {
    for (const wrong of ["ann:secret", { user: "ann" }, { token: "a\r\nb" }, { ...ann, token: "t" }])
      expect(() => cluster.client(wrong as never)).toThrow(/^The option credentials must be (?!.*secret)/);
  });

  it("opens watches with its token, and again when that has ended", async () => {
    const client = cluster.client(ann);
    const watch = client.watch("a");
    expect(await cluster.outcomeOf(watch.started)).toBe(5);
    cluster.endTokens();
    // The next heartbeat is refused.
    const event = watch.next();
    await cluster.outcomeOf(new Promise<void>((done) => void cluster.time.setTimer(3000, done)));
    cluster.fanout.put("a", 6);
    expect(await cluster.outcomeOf(event)).toMatchObject({ value: { revision: 6 } });
    expect(cluster.logins).toBe(2);
  });

  it("carries a write through several changes that each end all tokens, but not through endless ones", async () => {
    const client = cluster.client(ann);
    await cluster.outcomeOf(client.put("a", "1"));
    cluster.endTokens();
    cluster.shortTokens = 3;
    await cluster.outcomeOf(client.put("a", "2"));
    expect([cluster.logins, cluster.carriedOut]).toEqual([5, 2]);
    cluster.refusal = INVALID;
    expect(await cluster.outcomeOf(client.put("a", "3"))).toMatchObject({ reason: "invalid-token" });
    expect(cluster.logins).toBe(15);
  });

  it("carries a watch through several changes that each end all tokens", async () => {
    const watch = cluster.client(ann).watch("a");
    await cluster.outcomeOf(watch.started);
    cluster.endTokens();
    cluster.shortTokens = 3;
    await cluster.outcomeOf(new Promise<void>((done) => void cluster.time.setTimer(3000, done)));
    cluster.fanout.put("a", 6);
    expect(await cluster.outcomeOf(watch.next())).toMatchObject({ value: { revision: 6 } });
  });

  it("rejects `started` of a watch whose fixed token is refused", async () => {
    const watch = cluster.client({ token: "ended" }).watch("a");
    expect(await cluster.outcomeOf(watch.started)).toMatchObject({ reason: "invalid-token" });
    expect(await cluster.outcomeOf(watch.next())).toMatchObject({ reason: "invalid-token" });
  });

  it("ends watches and informers that its user may not have", async () => {
    cluster.refusal = DENIED;
    const client = cluster.client(ann);
    expect(await cluster.outcomeOf(client.watch("a").next())).toMatchObject({ reason: "permission-denied" });
    const informer = client.informer("a", { decode: ({ text }) => text });
    expect(await cluster.outcomeOf(informer.synced)).toMatchObject({ reason: "permission-denied" });
    cluster.password = "changed";
    cluster.refusal = undefined;
    const late = cluster.client(ann).watch("a");
    expect(await cluster.outcomeOf(late.next())).toMatchObject({ reason: "wrong-password" });
  });
});

describe("a client without credentials", () => {
  it("is told that it needs a user", async () => {
    const cluster = new GuardedCluster();
    const client = cluster.client();
    expect(await cluster.outcomeOf(client.put("a", "1"))).toMatchObject({ reason: "user-needed" });
    expect(await cluster.outcomeOf(client.watch("a").next())).toMatchObject({ reason: "user-needed" });
    expect(cluster.logins).toBe(0);
  });
});
