/**
 * The clients that join the application for one single failure.
 *
 * Clients leave a failed process and don't come back. So after a few events, the next fault might hit a
 * process that none of the application's own clients uses, and prove nothing. These clients are new, and are
 * spread over all machines.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { QuorateClient } from "@quorate/client";

import { clientTls } from "../../harness/certificate-directory";
import { succeed } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { checkNone } from "../contents";
import type { Installation } from "../installation/installation";
import type { Machine } from "../installation/unit";
import { USER, WORKS_WITHIN_MS, type Application } from "./application";
import { etcdctl, type WatchLine } from "./etcd-instance";
import { KEYS } from "./keys";
import { Probe, probeLibrary, type ProbeCalls } from "./probe";
import { logToJournal, Progress } from "./progress";

const LIBRARY_CLIENTS = 6;
/**
 * The delay between the starts of two clients. A lease is renewed every 3.3 s, so the fault hits some clients
 * just before a renewal.
 */
const CLIENT_STAGGER_MS = 540;
/**
 * The timeout of a call to etcd's API. It is the client library's default, because etcd's clients have none.
 */
const ETCD_CALL_MS = 5000;
const WAIT = { withinMs: WORKS_WITHIN_MS };

export class ExtraClients implements AsyncDisposable {
  /**
   * The number of clients started so far. Each client's name has a new number, so that it finds no keys of
   * earlier clients.
   */
  static #started = 0;
  readonly #library = new Progress();
  readonly #etcd = new Map<Machine, Progress>();
  readonly #running = new AsyncDisposableStack();

  constructor(
    private readonly installation: Installation,
    private readonly application: Application,
  ) {}

  /** The recorded calls of the clients that are judged. */
  get progress(): Progress[] {
    return [this.#library, ...this.#etcd.values()];
  }

  /** Returns when all clients work, and hold their locks, sessions and jobs. */
  async start(): Promise<void> {
    const { machines } = this.installation;
    const libraryClients = LIBRARY_CLIENTS - (LIBRARY_CLIENTS % machines.length);
    await Promise.all(machines.map((machine) => this.#startEtcdClient(machine)));
    for (let index = 0; index < libraryClients; index += 1)
      await Promise.all([
        this.#startLibraryClient(machines[index % machines.length]!),
        pause(CLIENT_STAGGER_MS),
      ]);
    const parts = this.progress.flatMap((progress) => progress.parts);
    checkNone("new clients have never worked", await this.application.stalledParts(parts));
  }

  /** Stops counting the client of etcd's API that knows only this machine, because its gateway has failed. */
  ignoreClientOn(machine: Machine): void {
    this.#etcd.delete(machine);
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#library.isClosing = true;
    return this.#running.disposeAsync();
  }

  async #startLibraryClient(machine: Machine): Promise<void> {
    const name = `c${(ExtraClients.#started += 1)}`;
    const progress = this.#library;
    const client = this.#running.use(await this.#connectAt(machine));
    logToJournal(`${name} begins at the broker of ${machine.name}.`);
    this.#running.use(probeLibrary(name, client, progress));
    const queue = client.queue(`${KEYS.held}${name}/queue`);
    await queue.add("");
    progress.trackLoss(`the job of ${name}`, await queue.take({ timeoutMs: WORKS_WITHIN_MS }));
    progress.trackLoss(`the lock of ${name}`, await client.mutex(`${KEYS.held}${name}/lock`).lock());
    progress.trackLoss(`the session of ${name}`, await client.session());
  }

  /**
   * Connects again and again until the library, which picks one of its addresses at random, has chosen this
   * machine's broker. A client with only one address would not be like the application's.
   */
  #connectAt({ name, ip }: Machine): Promise<QuorateClient> {
    const sockets = async (): Promise<string[]> =>
      (await succeed("ss", ["-Htn", "state", "established", "dst", `${ip}:4222`])).match(/\S+:\d+/g) ?? [];
    return eventually(`a client to choose the broker of ${name}`, WAIT, async () => {
      const before = await sockets();
      const client = await this.application.connect();
      if ((await sockets()).some((socket) => !before.includes(socket))) return client;
      await client.close();
      return false;
    });
  }

  /** A client that knows only one machine, as an API server of Kubernetes does with the etcd beside it. */
  async #startEtcdClient(machine: Machine): Promise<void> {
    const name = `etcd${(ExtraClients.#started += 1)}@${machine.name}`;
    const progress = new Progress();
    this.#etcd.set(machine, progress);
    const address = this.installation.addressOf(machine.name);
    const certificate = this.installation.profile.certificateOf(USER);
    const client = new EtcdClient({ address, tls: clientTls(certificate), deadlineMs: ETCD_CALL_MS });
    this.#running.defer(() => client.close());
    const calls: ProbeCalls = {
      put: (key, value) => client.put({ key: Buffer.from(key), value: Buffer.from(value) }),
      get: (key) => client.range({ key: Buffer.from(key) }),
      list: (key) => client.range({ key: Buffer.from(key), rangeEnd: Buffer.from(`${key}~`) }),
    };
    const { key, watched } = this.#running.use(new Probe(name, calls, progress));
    const run = (args: readonly string[], output: (line: string) => void): void =>
      this.#running
        .adopt(
          etcdctl([address], certificate, () => args, output),
          (program) => program.kill(),
        )
        .start();
    run(["watch", key, "--write-out=json"], (line) => {
      if (!line.startsWith('{"Header"')) return watched.part.fail(line);
      for (const { kv } of (JSON.parse(line) as WatchLine).Events ?? [])
        watched.arriveUpTo(Number(atob(kv.value)));
    });
    let isLocked = false;
    run(["lock", KEYS.held + name], (line) => {
      isLocked ||= line.startsWith(KEYS.held);
      if (line.includes("session expired")) progress.recordLoss(`the session of ${name}`);
    });
    await eventually(`${name} to hold its lock`, WAIT, () => isLocked);
  }
}
