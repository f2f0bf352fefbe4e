import type { Change } from "../checkers/history";
import type { WatchRecord } from "../checkers/watches";
import { EtcdWatch } from "../../harness/etcd-watch";
import { toChange, toSeenEvent } from "./store-messages";

const EVERYTHING = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
/** Pause between two checks of the stream, and between two requests for progress. */
const CHECK_INTERVAL_MS = 200;
const PROGRESS_MS = 1000;

export interface WatcherOptions {
  readonly client: number;
  /** host:port of a gateway. */
  readonly address: string;
}

/**
 * Watches all keys at one gateway from the first revision. When its stream ends, it opens a new one at the
 * next revision, as clients do. The checkers read each stream, and the streams together are the log of the
 * store.
 */
export class RecordedWatcher {
  readonly records: WatchRecord[] = [];
  /** All changes, in order. */
  readonly log: Change[] = [];
  readonly #timer: NodeJS.Timeout;
  #watch: EtcdWatch;
  #progressRequestedAt = 0;
  /** The number of streams that have ended. */
  endedStreams = 0;

  /** @param onRevision Called once for each revision, in order. */
  constructor(
    private readonly options: WatcherOptions,
    private readonly onRevision: (revision: number) => void = () => undefined,
  ) {
    this.#watch = this.#open(1);
    this.#timer = setInterval(() => this.#checkStream(), CHECK_INTERVAL_MS);
  }

  /** The newest received revision. */
  get revision(): number {
    return this.log.at(-1)?.revision ?? 0;
  }

  untilCreated(): Promise<void> {
    return this.#watch.untilCreated();
  }

  /** Marks the record as complete. Events that are missing now are lost. */
  conclude(): void {
    this.records.at(-1)!.isLast = this.#watch.ended === undefined;
  }

  close(): void {
    clearInterval(this.#timer);
    this.#watch.close();
  }

  #checkStream(): void {
    if (this.#watch.ended !== undefined) {
      this.endedStreams += 1;
      this.#watch.close();
      this.#watch = this.#open(this.revision + 1);
    } else if (performance.now() - this.#progressRequestedAt > PROGRESS_MS) {
      this.#progressRequestedAt = performance.now();
      this.#watch.send({ progressRequest: {} });
    }
  }

  #open(start: number): EtcdWatch {
    const record: WatchRecord = {
      client: this.options.client,
      span: { key: "\0", rangeEnd: "\0" },
      prevKv: true,
      noPut: false,
      noDelete: false,
      start,
      events: [],
      progress: [],
      isLast: false,
    };
    this.records.push(record);
    let responses = 0;
    const watch: EtcdWatch = new EtcdWatch(this.options.address, {}, (response) => {
      // An abandoned stream may still deliver events.
      if (this.records.at(-1) !== record) return;
      const revision = Number(response.header?.revision);
      if (response.created) record.createdRevision = revision;
      else if (response.canceled) {
        if (Number(response.compactRevision) > 0) record.compactRevision = Number(response.compactRevision);
        watch.ended ??= { code: 0, text: response.cancelReason };
      } else if (response.events.length === 0) {
        record.progress.push({ revision, after: record.events.length });
      }
      for (const event of response.events) {
        record.events.push(toSeenEvent(event, responses));
        const change = toChange(event);
        if (change.revision > this.revision) this.onRevision(change.revision);
        this.log.push(change);
      }
      responses += 1;
    });
    watch.create({ ...EVERYTHING, startRevision: start, prevKv: true });
    return watch;
  }
}
