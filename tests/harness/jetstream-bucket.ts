import { connect, type KV, type NatsConnection, StorageType } from "nats";

import { natsTls } from "./certificate-directory";

/** Servers with TLS demand this login. */
export const JETSTREAM_LOGIN = { user: "bench", pass: "secret" };
const BUCKET = "bench";

/**
 * A key-value bucket of JetStream. Reads go to the bucket's leader, which is the closest to linearizable
 * reads that JetStream has.
 */
export class JetStreamBucket implements AsyncDisposable {
  private constructor(
    private readonly connection: NatsConnection,
    private readonly bucket: KV,
  ) {}

  static async create(
    urls: readonly string[],
    replicas: number,
    certificates?: string,
  ): Promise<JetStreamBucket> {
    const options = { replicas, storage: StorageType.File, history: 1, allow_direct: false };
    return await JetStreamBucket.#with(urls, certificates, options);
  }

  /** Opens an existing bucket. */
  static async open(urls: readonly string[], certificates?: string): Promise<JetStreamBucket> {
    return await JetStreamBucket.#with(urls, certificates, { bindOnly: true, allow_direct: false });
  }

  static async #with(
    urls: readonly string[],
    certificates: string | undefined,
    options: Parameters<ReturnType<NatsConnection["jetstream"]>["views"]["kv"]>[1],
  ): Promise<JetStreamBucket> {
    const login = certificates !== undefined && { ...JETSTREAM_LOGIN, tls: natsTls(certificates) };
    // By default the client takes a stack trace for each request, which would limit the measured rate.
    const connection = await connect({ servers: [...urls], noAsyncTraces: true, ...login });
    try {
      return new JetStreamBucket(connection, await connection.jetstream().views.kv(BUCKET, options));
    } catch (error) {
      await connection.close();
      throw error;
    }
  }

  async put(key: string, value: Uint8Array): Promise<void> {
    await this.bucket.put(key, value);
  }

  /**
   * Puts a key that has this revision, or with 0 a new one.
   *
   * @returns Its next revision.
   */
  update(key: string, value: Uint8Array, revision: number): Promise<number> {
    return this.bucket.put(key, value, { previousSeq: revision });
  }

  /** Resolves once the watch is in place. It ends with the connection. */
  async watch(key: string, onValue: (value: Uint8Array) => void): Promise<void> {
    const entries = await this.bucket.watch({ key });
    void (async () => {
      for await (const { value } of entries) onValue(value);
    })();
  }

  /** Returns the name of the server that leads the bucket, if all its followers are up to date. */
  async settledLeader(): Promise<string | undefined> {
    const { cluster } = (await this.bucket.status()).streamInfo;
    return cluster?.replicas?.every(({ current }) => current) === true ? cluster.leader : undefined;
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    return (await this.bucket.get(key))?.value;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.connection.close();
  }
}
