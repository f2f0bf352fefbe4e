import { prefix, QuorateClient } from "@quorate/client";
import { etcdserverpb } from "@quorate/protocol";

import { EtcdClient } from "../../harness/etcd-client";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import type { ClientFiles } from "../../harness/issued-certificates";
import { WriteLoad, type AcknowledgedWrite, type WritingClient } from "../support/write-load";

export interface RenewalLoadOptions {
  /** `host:port` of etcd's API, with TLS. */
  readonly addresses: readonly string[];
  /** The address of a broker for applications, with TLS. */
  readonly natsUrl: string;
  readonly cluster: string;
  /** The first files of the clients. */
  readonly files: ClientFiles;
}

const PREFIX = "load/";
const WITHIN_MS = 30_000;

/**
 * Clients that put and watch with TLS until they are stopped, over gRPC and NATS. One makes a new connection
 * for each put. None does so over NATS: nats-server refuses a client that logs in at the moment of a reload.
 */
export class RenewalLoad {
  /** The files for new connections. */
  files: ClientFiles;
  readonly #loads: readonly WriteLoad[];
  readonly #seenOverNats: string[] = [];

  private constructor(
    { addresses, files }: RenewalLoadOptions,
    private readonly kept: {
      readonly etcd: EtcdClient;
      readonly watch: EtcdWatch;
      readonly nats: QuorateClient;
    },
  ) {
    this.files = files;
    let visits = 0;
    const visit: WritingClient["put"] = async (request) => {
      visits += 1;
      const address = addresses[visits % addresses.length]!;
      const client = new EtcdClient({ address, tls: this.files.channel });
      return client.put(request).finally(() => client.close());
    };
    this.#loads = [
      load("etcd", kept.etcd.put.bind(kept.etcd)),
      load("nats", putOver(kept.nats)),
      load("etcd-visits", visit),
    ];
  }

  static async start(options: RenewalLoadOptions): Promise<RenewalLoad> {
    const { addresses, natsUrl, cluster, files } = options;
    const [first = "", last = first] = [addresses[0], addresses.at(-1)];
    const etcd = new EtcdClient({ address: first, tls: files.channel });
    await eventually("the first write", { withinMs: WITHIN_MS }, () =>
      etcd.put({ key: Buffer.from("ready") }, 2000),
    );
    const watch = new EtcdWatch(last, {}, undefined, files.channel);
    watch.create({ key: Buffer.from(PREFIX), rangeEnd: Buffer.from(`${PREFIX}~`) });
    await watch.untilCreated();
    const nats = await connect(natsUrl, cluster, files);
    const natsWatch = nats.watch(prefix(PREFIX));
    await natsWatch.started;
    const started = new RenewalLoad(options, { etcd, watch, nats });
    void started.#follow(natsWatch);
    return started;
  }

  /** Waits until each client has written more. */
  async untilAllWrote(count: number): Promise<void> {
    await Promise.all(this.#loads.map((each) => each.untilAcknowledged(count, WITHIN_MS)));
  }

  /**
   * Stops writing, and waits for the events.
   *
   * @returns All failed puts, and the revisions that a watch lacks or has twice.
   */
  async stop(): Promise<{ readonly failed: readonly unknown[]; readonly lost: readonly string[] }> {
    await Promise.all(this.#loads.map((each) => each.stop()));
    const written = this.#loads
      .flatMap(({ acknowledged }) => acknowledged)
      .map(nameOf)
      .sort();
    const seen = (): string[] =>
      this.kept.watch.events.map(
        ({ kv }) => `${Buffer.from(kv!.key!).toString()}@${Number(kv!.modRevision)}`,
      );
    await eventually("the events of all puts", { withinMs: WITHIN_MS }, () =>
      [seen(), this.#seenOverNats].every(({ length }) => length >= written.length),
    ).catch(() => undefined); // the comparison below tells what is missing
    const lost = [seen(), this.#seenOverNats].flatMap((events) => differences(written, [...events].sort()));
    return { failed: this.#loads.flatMap(({ failed }) => failed), lost };
  }

  async close(): Promise<void> {
    this.kept.etcd.close();
    this.kept.watch.close();
    await this.kept.nats[Symbol.asyncDispose]();
  }

  async #follow(events: ReturnType<QuorateClient["watch"]>): Promise<void> {
    for await (const { keyValue, revision } of events)
      this.#seenOverNats.push(`${Buffer.from(keyValue.key).toString()}@${revision}`);
  }
}

function load(name: string, put: WritingClient["put"]): WriteLoad {
  const range = (): never => {
    throw new TypeError("this load only writes");
  };
  return new WriteLoad({ prefix: `${PREFIX}${name}/`, writers: 1 }, { put, range });
}

function connect(natsUrl: string, cluster: string, files: ClientFiles): Promise<QuorateClient> {
  return QuorateClient.connect({ servers: natsUrl, cluster, tls: files.paths });
}

function putOver(client: QuorateClient): WritingClient["put"] {
  return async ({ key, value }) => {
    const { revision } = await client.put(Buffer.from(key!), Buffer.from(value!));
    return new etcdserverpb.PutResponse({ header: { revision } });
  };
}

function nameOf({ key, revision }: AcknowledgedWrite): string {
  return `${key}@${revision}`;
}

function differences(written: readonly string[], seen: readonly string[]): string[] {
  const wanted = new Set(written);
  const found = new Set(seen);
  return [
    ...written.filter((name) => !found.has(name)).map((name) => `no event of ${name}`),
    ...seen
      .filter((name, at) => !wanted.has(name) || seen[at - 1] === name)
      .map((name) => `unexpected ${name}`),
  ];
}
