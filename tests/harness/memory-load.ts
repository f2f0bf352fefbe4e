import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, type ClientHttp2Session, type ClientHttp2Stream } from "node:http2";
import { setTimeout as pause } from "node:timers/promises";
import { frameMessage, MessageReader } from "@quorate/grpc";
import { etcdserverpb as pb } from "@quorate/protocol";

import { CallError, etcdMethods, type UnaryMethod } from "./etcd-client";
import { processTree } from "./process-tree";

const RESOURCE_EXHAUSTED = 8;
const RETRY_MS = 50;
/** The source of all values. It is random, so that compression doesn't make the store smaller. */
const NOISE = randomBytes(8 * 1024 * 1024);

/** Memory of a process and its descendants, in MiB. */
export interface TreeMemory {
  readonly resident: number;
  readonly anonymous: number;
  /** The sum of their peaks since the last call. The kernel tracks them, so none is missed. */
  readonly peak: number;
}

/** Returns the memory of a process and its descendants, and resets their peaks. */
export function takeTreeMemory(pid: number): TreeMemory {
  const memory = treeMemory(pid);
  for (const id of processTree(pid)) writeFileSync(`/proc/${id}/clear_refs`, "5");
  return memory;
}

/** Like `takeTreeMemory`, but it doesn't reset the peaks. */
export function treeMemory(pid: number): TreeMemory {
  const statuses = processTree(pid).map((id) => readFileSync(`/proc/${id}/status`, "utf8"));
  const sum = (field: string): number =>
    statuses.reduce((all, status) => all + Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]), 0) /
    1024;
  return { resident: sum("VmRSS"), anonymous: sum("RssAnon"), peak: sum("VmHWM") };
}

/**
 * Workloads that make a server use much memory. Calls that are refused with "too many requests" are retried,
 * and other failures are thrown.
 */
export class MemoryLoad implements Disposable {
  /** The number of calls that were refused. */
  refused = 0;
  /** The auth token that is sent with every call. */
  token: string | undefined;
  readonly #sessions: ClientHttp2Session[] = [];
  readonly #stalled: ClientHttp2Session[] = [];

  /** @param ca The CA certificate for an `https:` URL. */
  constructor(
    private readonly url: string,
    private readonly ca?: Buffer,
  ) {
    for (let index = 0; index < 8; index += 1) this.#sessions.push(this.#connect());
  }

  /** Writes the keys `PREFIX000000000` and on. */
  write(prefix: string, keys: number, valueBytes: number, callers: number, lease = 0): Promise<void> {
    return inParallel(keys, callers, (index) => {
      const from = Math.floor(Math.random() * (NOISE.length - valueBytes));
      const value = NOISE.subarray(from, from + valueBytes);
      return this.call(etcdMethods.put, { key: keyOf(prefix, index), value, lease }, index);
    });
  }

  /** Reads pages of the keys that `write` has written, and begins again at their end. */
  list(
    prefix: string,
    { keys, limit, pages, callers }: Record<"keys" | "limit" | "pages" | "callers", number>,
  ) {
    return inParallel(pages, callers, async (index) => {
      const from = (index * limit) % keys;
      const to = Math.min(keys, from + limit);
      const request = { key: keyOf(prefix, from), rangeEnd: keyOf(prefix, to), limit };
      const { kvs } = await this.call(etcdMethods.range, request, index);
      if (kvs.length !== to - from) throw new Error(`A page has ${kvs.length} keys, not ${to - from}`);
    });
  }

  /** Grants leases, each with a key. */
  grantLeases(count: number, callers: number): Promise<void> {
    return inParallel(count, callers, async (index) => {
      const { ID } = await this.call(etcdMethods.leaseGrant, { TTL: 3600 }, index);
      await this.call(etcdMethods.put, { key: keyOf("lease/", index), lease: ID }, index);
    });
  }

  /**
   * Sends one request many times at once, and drops the responses.
   *
   * @returns The status of each call.
   */
  flood(path: string, request: Uint8Array, callers: number, timeoutMs: number): Promise<number[]> {
    const calls = Array.from({ length: callers }, (_, index) => {
      const stream = this.#open(this.#sessions[index % this.#sessions.length]!, path, {
        "grpc-timeout": `${timeoutMs}m`,
      });
      return waitForStatus(stream.end(frameMessage(request)), path, () => undefined).then(
        () => 0,
        ({ code }: CallError) => code,
      );
    });
    return Promise.all(calls);
  }

  /**
   * Opens a stream with watchers of random keys.
   *
   * @returns The first refusal, or `undefined` when all are created.
   */
  watch(watchers: number, keyBytes: number): Promise<string | undefined> {
    const stream = this.#open(this.#sessions[0]!, "/etcdserverpb.Watch/Watch");
    const create = () =>
      Buffer.from(
        frameMessage(pb.WatchRequest.encode({ createRequest: { key: randomBytes(keyBytes) } }).finish()),
      );
    stream.write(Buffer.concat(Array.from({ length: watchers }, create)));
    const reader = new MessageReader("", Infinity);
    let created = 0;
    return new Promise((resolve) => {
      waitForStatus(stream, "Watch", (chunk) => {
        reader.push(chunk);
        for (let next = reader.next(); next instanceof Uint8Array; next = reader.next()) {
          const { canceled, cancelReason } = pb.WatchResponse.decode(next);
          if (canceled) resolve(cancelReason);
          else if (++created === watchers) resolve(undefined);
        }
      }).catch(({ text }: CallError) => resolve(text));
    });
  }

  /**
   * Watches from a revision on.
   *
   * @returns The number of events of each response, until so many have come.
   */
  readEvents(createRequest: pb.WatchCreateRequest.$Properties, events: number): Promise<number[]> {
    const stream = this.#open(this.#sessions[1]!, "/etcdserverpb.Watch/Watch");
    stream.write(frameMessage(pb.WatchRequest.encode({ createRequest }).finish()));
    const reader = new MessageReader("", Infinity);
    const counts: number[] = [];
    let missing = events;
    return new Promise((resolve, reject) => {
      waitForStatus(stream, "Watch", (chunk) => {
        reader.push(chunk);
        for (let next = reader.next(); next instanceof Uint8Array; next = reader.next()) {
          const { canceled, cancelReason, events: arrived } = pb.WatchResponse.decode(next);
          if (canceled) reject(new Error(cancelReason));
          if (arrived.length > 0) counts.push(arrived.length);
          missing -= arrived.length;
          if (missing <= 0) resolve(counts);
        }
      }).catch(reject);
    });
  }

  /** @returns The size of the snapshot. */
  async saveSnapshot(): Promise<number> {
    let bytes = 0;
    const stream = this.#open(this.#sessions[0]!, "/etcdserverpb.Maintenance/Snapshot");
    await waitForStatus(
      stream.end(frameMessage(new Uint8Array(0))),
      "Snapshot",
      ({ length }) => (bytes += length),
    );
    return bytes;
  }

  /** Opens connections that each watch a prefix, and read nothing. */
  stallWatchers(prefix: string, connections: number): Promise<void> {
    const createRequest = { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}~`) };
    const request = frameMessage(pb.WatchRequest.encode({ createRequest }).finish());
    return this.#stall(connections, (session) =>
      this.#open(session, "/etcdserverpb.Watch/Watch").write(request),
    );
  }

  /** Opens connections that each ask for the first keys of a prefix, and don't read the response. */
  stallReaders(prefix: string, limit: number, connections: number): Promise<void> {
    const { path, encode } = etcdMethods.range;
    const request = frameMessage(encode({ key: keyOf(prefix, 0), rangeEnd: keyOf(prefix, limit) }));
    return this.#stall(connections, (session) => this.#open(session, path).end(request));
  }

  /** Opens connections without calls. */
  idle(connections: number): Promise<void> {
    return this.#stall(connections, () => undefined);
  }

  closeStalled(): void {
    for (const session of this.#stalled.splice(0)) session.destroy();
  }

  async call<Request, Response>(method: UnaryMethod<Request, Response>, request: Request, sessionIndex = 0) {
    for (;;) {
      const chunks: Buffer[] = [];
      const stream = this.#open(this.#sessions[sessionIndex % this.#sessions.length]!, method.path);
      try {
        await waitForStatus(stream.end(frameMessage(method.encode(request))), method.path, (chunk) =>
          chunks.push(chunk),
        );
        return method.decode(Buffer.concat(chunks).subarray(5));
      } catch (error) {
        const { code, text } = error as CallError;
        if (code !== RESOURCE_EXHAUSTED || !text.endsWith("too many requests")) throw error;
        this.refused += 1;
        await pause(RETRY_MS * (1 + 4 * Math.random()));
      }
    }
  }

  [Symbol.dispose](): void {
    this.closeStalled();
    for (const session of this.#sessions) session.destroy();
  }

  #stall(connections: number, sendRequest: (session: ClientHttp2Session) => unknown): Promise<void> {
    return inParallel(connections, 50, async () => {
      const session = this.#connect(65_535);
      this.#stalled.push(session);
      sendRequest(session);
      await new Promise((resolve) => void session.once("remoteSettings", resolve).once("close", resolve));
    });
  }

  #connect(initialWindowSize = 4 * 1024 * 1024): ClientHttp2Session {
    const options = {
      settings: { initialWindowSize },
      maxSessionMemory: 4096,
      ...(this.ca && { ca: this.ca }),
    };
    const session = connect(this.url, options, () => session.setLocalWindowSize(4 * initialWindowSize));
    return session.on("error", () => undefined); // its calls fail
  }

  #open(session: ClientHttp2Session, path: string, extraHeaders = {}): ClientHttp2Stream {
    const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
    return session
      .request({ ...headers, ...extraHeaders, ...(this.token && { token: this.token }) })
      .on("error", () => undefined);
  }
}

function waitForStatus(
  stream: ClientHttp2Stream,
  path: string,
  onChunk: (chunk: Buffer) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    let status: NodeJS.Dict<unknown> = {};
    stream.on("data", onChunk).on("trailers", (trailers: NodeJS.Dict<unknown>) => (status = trailers));
    stream.on("response", (headers) => (status = headers));
    stream.on("close", () => {
      const { "grpc-status": code = 14, "grpc-message": text = "closed" } = status;
      if (code === "0") resolve();
      else reject(new CallError(Number(code), decodeURIComponent(text as string), path));
    });
  });
}

export function keyOf(prefix: string, index: number): Buffer {
  return Buffer.from(prefix + String(index).padStart(9, "0"));
}

async function inParallel(
  count: number,
  callers: number,
  work: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}
