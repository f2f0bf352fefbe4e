export interface FairQueueOptions {
  /** The places of all clients together. */
  readonly entriesMax: number;
  /** The most places of one client. */
  readonly clientEntriesMax: number;
}

interface ClientQueue<Entry> {
  readonly entries: { readonly entry: Entry; readonly places: number }[];
  places: number;
}

/** A queue whose clients take turns, so that none waits for all entries of another one. */
export class FairQueue<Entry> {
  /** The client whose turn is next comes first. */
  readonly #byClient = new Map<string, ClientQueue<Entry>>();
  #size = 0;

  constructor(private readonly options: FairQueueOptions) {}

  /** The places that are taken. */
  get size(): number {
    return this.#size;
  }

  /** @returns False if the queue is full. */
  push(client: string, entry: Entry, places = 1): boolean {
    const { entriesMax, clientEntriesMax } = this.options;
    const queue = this.#byClient.get(client) ?? { entries: [], places: 0 };
    if (this.#size + places > entriesMax || queue.places + places > clientEntriesMax) return false;
    this.#size += places;
    queue.places += places;
    queue.entries.push({ entry, places });
    this.#byClient.set(client, queue);
    return true;
  }

  shift(): Entry | undefined {
    const [next] = this.#byClient;
    if (next === undefined) return undefined;
    const [client, queue] = next;
    const { entry, places } = queue.entries.shift()!;
    this.#size -= places;
    queue.places -= places;
    this.#byClient.delete(client);
    if (queue.entries.length > 0) this.#byClient.set(client, queue);
    return entry;
  }
}
