import { setTimeout as pause } from "node:timers/promises";
import { SupervisedProcess } from "@quorate/programs";

import { WriteLoad, type WritingClient } from "../../e2e/support/write-load";
import { clientFlags, clientTls } from "../../harness/certificate-directory";
import { EtcdClient } from "../../harness/etcd-client";
import { KEYS } from "./keys";
import type { Ledger } from "./ledger";
import { slowdown } from "./pace";
import { Deliveries, type ApplicationPart, type Progress } from "./progress";

const PUT_MS = 2000;
/** In addition to the pause of a calm `WriteLoad`. */
const PUT_PAUSE_MS = 150;
const RESUME_AFTER_MS = 500;
/** Go's client needs 16 s to leave a frozen server, and renews a lease after a third of its TTL. */
const SESSION_TTL_SECONDS = 30;

export interface WatchLine {
  readonly CompactRevision: number;
  readonly Events:
    readonly { readonly kv: { readonly mod_revision: number; readonly value: string } }[] | null;
}

/**
 * The part of the application that speaks etcd's API: puts, a watch that requires a leader, and a session.
 * etcdctl holds the last two, so that etcd's own Go client decides when to reconnect and when to give up. It
 * exits where a Go program would see a closed channel, and is then started again where that program would
 * call again.
 */
export class EtcdInstance {
  readonly puts: WriteLoad;
  readonly parts: readonly ApplicationPart[];

  /** The key of the lock that the session holds. */
  sessionKey: string | undefined;
  sessionsLost = 0;
  readonly violations: string[] = [];
  #clients: readonly EtcdClient[] = [];
  /** The revisions of the watch's events. */
  readonly #watched = new Set<number>();
  /** The ranges of revisions that the watch skipped, because they were compacted. */
  readonly #compacted: { readonly after: number; readonly upTo: number }[] = [];
  #lastWatchedRevision = 0;
  #sessions = 0;
  readonly #streams: readonly SupervisedProcess[];

  constructor(
    private readonly addresses: readonly string[],
    private readonly certificate: string,
    progress: Progress,
    ledger: Ledger,
  ) {
    const writes = progress.add("puts of etcd");
    const watch = new Deliveries(progress.add("watch of etcd"));
    this.parts = [writes, watch.part];
    this.#streams = [
      etcdctl(
        addresses,
        certificate,
        () => ["watch", KEYS.puts, "--prefix", `--rev=${this.#lastWatchedRevision + 1}`, "--write-out=json"],
        (line) => this.#readWatch(line, watch),
      ),
      etcdctl(
        addresses,
        certificate,
        () => ["lock", `--ttl=${SESSION_TTL_SECONDS}`, `${KEYS.sessions}${(this.#sessions += 1)}`],
        (line) => {
          if (line.startsWith(KEYS.sessions)) this.sessionKey = line;
          if (line.includes("session expired")) this.sessionsLost += 1;
        },
      ),
    ];
    this.#connect();
    const writer = this.#writer(writes, watch, ledger);
    this.puts = new WriteLoad({ prefix: KEYS.puts, writers: 1, pace: "calm" }, writer);
  }

  isEventMissing(revision: number): boolean {
    return (
      !this.#watched.has(revision) &&
      !this.#compacted.some(({ after, upTo }) => revision > after && revision <= upTo)
    );
  }

  /** etcd's clients read their CA file only once, so a program needs new clients for a new CA. */
  async reloadCertificate(): Promise<void> {
    await Promise.all(this.#streams.map((stream) => stream.kill("SIGTERM")));
    for (const client of this.#clients) client.close();
    this.#connect();
  }

  #connect(): void {
    const tls = clientTls(this.certificate);
    this.#clients = this.addresses.map((address) => new EtcdClient({ address, tls, deadlineMs: PUT_MS }));
    for (const stream of this.#streams) stream.start();
  }

  /** Returns a client that records its puts, and fails over to the next address after each failure. */
  #writer(part: ApplicationPart, watch: Deliveries, ledger: Ledger): WritingClient {
    let failures = 0;
    const client = (): EtcdClient => this.#clients[failures % this.#clients.length]!;
    return {
      range: (request) => client().range(request),
      put: async (request) => {
        await pause(PUT_PAUSE_MS * slowdown.loops);
        const key = Buffer.from(request.key!).toString();
        const calledAt = performance.now();
        try {
          const response = await part.attempt(() => client().put(request));
          const revision = Number(response.header!.revision);
          ledger.add({ key, calledAt, returnedAt: performance.now(), revision });
          watch.expect(revision);
          return response;
        } catch (error) {
          failures += 1;
          throw error;
        }
      },
    };
  }

  #readWatch(line: string, watch: Deliveries): void {
    if (!line.startsWith('{"Header"')) return watch.part.fail(line);
    const { CompactRevision, Events } = JSON.parse(line) as WatchLine;
    if (CompactRevision > 0) {
      this.#compacted.push({ after: this.#lastWatchedRevision, upTo: CompactRevision });
      this.#lastWatchedRevision = CompactRevision;
    }
    for (const { kv } of Events ?? []) {
      if (kv.mod_revision <= this.#lastWatchedRevision)
        this.violations.push(`watch: revision ${kv.mod_revision} came after ${this.#lastWatchedRevision}`);
      this.#lastWatchedRevision = kv.mod_revision;
      this.#watched.add(kv.mod_revision);
      watch.arriveUpTo(kv.mod_revision);
    }
  }
}

/** Returns an etcdctl that is started again whenever it exits. */
export function etcdctl(
  addresses: readonly string[],
  certificate: string,
  args: () => readonly string[],
  output: (line: string) => void,
): SupervisedProcess {
  return new SupervisedProcess({
    launch: () => ({
      command: ["etcdctl", ...clientFlags(addresses, certificate), ...args()],
      env: { PATH: process.env["PATH"], ETCDCTL_API: "3" },
      output,
    }),
    exited: () => RESUME_AFTER_MS,
  });
}
