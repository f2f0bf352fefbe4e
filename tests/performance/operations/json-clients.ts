// etcd's JSON, over HTTP and over plain NATS.
import { equal } from "node:assert/strict";
import { Agent, request as httpRequest, type IncomingMessage } from "node:http";
import { createInterface } from "node:readline";

import { connect, createInbox, headers } from "nats";

import type { Client } from "./client";
import { rangeOf } from "./data-set";
import { LEASE_SECONDS } from "./grpc-calls";
import type { Run } from "./run";

/** The fields of all responses that the rows look at. */
export interface JsonResponse {
  readonly header: { readonly revision: string };
  readonly kvs?: readonly { readonly key: string; readonly mod_revision: string }[];
  readonly more?: boolean;
  readonly succeeded?: boolean;
  readonly ID?: string;
  readonly key?: string;
  readonly json?: string;
}

interface WatchResponse {
  readonly events?: readonly unknown[];
  readonly canceled?: boolean;
  /** Only over NATS. */
  readonly ended?: unknown;
  readonly next_revision?: string;
}

/** @param path Such as `kv/range`. */
export type JsonCall = (path: string, request: object, caller?: number) => Promise<JsonResponse>;

const NATS_TIMEOUT_MS = 60_000;

export function base64(text: string | Buffer): string {
  return Buffer.from(text).toString("base64");
}

export function jsonRange(prefix: string): { readonly key: string; readonly range_end: string } {
  return { key: base64(prefix), range_end: base64(rangeOf(prefix).rangeEnd) };
}

/** Uses Node's `http`, because `fetch` takes more CPU time than the servers. */
export function httpCalls(run: Run): { readonly call: JsonCall; readonly watch: Client["watch"] } {
  const agent = run.cleanUp.adopt(new Agent({ keepAlive: true }), (one) => one.destroy());
  const post = (path: string, request: object, caller: number): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      const url = `http://${run.members[caller % run.members.length]!.address}/v3/${path}`;
      httpRequest(url, { method: "POST", agent }, resolve).on("error", reject).end(JSON.stringify(request));
    });
  return {
    call: async (path, request, caller = 0) => {
      const response = await post(path, request, caller);
      const text = await textOf(response);
      if (response.statusCode !== 200) throw new Error(`${path}: ${response.statusCode} ${text}`);
      return JSON.parse(text) as JsonResponse;
    },
    watch: (prefix, start_revision, events) => {
      const follow = async (): Promise<void> => {
        const input = await post("watch", { create_request: { ...jsonRange(prefix), start_revision } }, 0);
        for await (const line of createInterface({ input }))
          events.add((JSON.parse(line) as { result: WatchResponse }).result.events?.length ?? 0);
        throw new Error("the watch has ended");
      };
      follow().catch((error: Error) => events.fail(error));
    },
  };
}

export async function natsCalls(run: Run): Promise<ReturnType<typeof httpCalls>> {
  const connections = await Promise.all(
    run.members.map(async ({ natsUrl }) =>
      // Stack traces of requests would cost more than the requests.
      run.cleanUp.adopt(await connect({ servers: natsUrl, noAsyncTraces: true }), (one) => one.close()),
    ),
  );
  const json = headers();
  json.set("Content-Type", "application/json");
  const subjectOf = (path: string): string => `quorate.${run.store.clusterName}.${path.replace("/", ".")}`;
  const watch = (prefix: string, revision: number | string, events: Parameters<Client["watch"]>[2]): void => {
    const reply = createInbox();
    let next = revision;
    connections[0]!.subscribe(reply, {
      callback: (error, message) => {
        if (error !== null) return events.fail(error);
        const response = message.json<WatchResponse>();
        next = response.next_revision ?? next;
        events.add(response.events?.length ?? 0);
        if (response.canceled === true) events.fail(new Error("the watch was canceled"));
        else if (response.ended !== undefined && !run.signal.aborted) watch(prefix, next, events);
      },
    });
    const request = JSON.stringify({ ...jsonRange(prefix), start_revision: revision });
    connections[0]!.publish(subjectOf("watch/create"), request, { reply, headers: json });
  };
  return {
    watch,
    call: async (path, request, caller = 0) => {
      const options = { headers: json, timeout: NATS_TIMEOUT_MS };
      const response = await connections[caller % connections.length]!.request(
        subjectOf(path),
        JSON.stringify(request),
        options,
      );
      const error = response.headers?.get("Nats-Service-Error");
      if (error) throw new Error(`${path}: ${error}`);
      return response.json<JsonResponse>();
    },
  };
}

/** @param pageKeys The most keys in one response of a list. 0: all. */
export function jsonClient({ call, watch }: ReturnType<typeof httpCalls>, pageKeys = 0): Client {
  const grant = async (caller: number): Promise<string> =>
    (await call("lease/grant", { TTL: LEASE_SECONDS }, caller)).ID!;
  return {
    watch,
    get: async (key, caller) => equal((await call("kv/range", { key: base64(key) }, caller)).kvs?.length, 1),
    put: (key, value, caller) => call("kv/put", { key: base64(key), value: base64(value) }, caller),
    list: async (prefix) => {
      const request = { ...jsonRange(prefix), limit: pageKeys, revision: "0" };
      for (let keys = 0; ;) {
        const { header, kvs = [], more } = await call("kv/range", request);
        keys += kvs.length;
        if (more !== true) return keys;
        if (request.revision === "0") request.revision = header.revision;
        request.key = base64(`${atob(kvs.at(-1)!.key)}\0`);
      }
    },
    update: async (name, value, caller) => {
      const key = base64(name);
      const compare = [{ key, target: "MOD", result: "GREATER", mod_revision: 0 }];
      const success = [{ request_put: { key, value: base64(value) } }];
      equal((await call("kv/txn", { compare, success }, caller)).succeeded, true);
    },
    lease: async (caller) => void (await call("lease/revoke", { ID: await grant(caller) }, caller)),
    contender: async (name, caller) => {
      const lease = await grant(caller);
      return async () => {
        const { key } = await call("lock/lock", { name: base64(name), lease }, caller);
        equal(key, base64(`${name}/${BigInt(lease).toString(16)}`));
        await call("lock/unlock", { key }, caller);
      };
    },
  };
}

function textOf(response: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    response.on("data", (chunk: Buffer) => chunks.push(chunk)).on("error", reject);
    response.on("end", () => resolve(Buffer.concat(chunks).toString()));
  });
}
