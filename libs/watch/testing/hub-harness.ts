import { binaryString, utf8 } from "@quorate/base";
import { rangeContains, type KeyRange, type Revision } from "@quorate/mvcc";
import type {
  EventPosition,
  SourceId,
  StreamId,
  WatchCommand,
  WatchDelivery,
  WatcherNumber,
  WatcherSpec,
  WatchEvent,
  WatchItem,
} from "../src/types";
import { WatchHub, type WatchHubOptions } from "../src/watch-hub";

export const SOURCE = 1n as SourceId;

export function revision(value: number): Revision {
  return value as Revision;
}

export function stream(id: number): StreamId {
  return BigInt(id) as StreamId;
}

export function watcher(number: number): WatcherNumber {
  return number as WatcherNumber;
}

export const EVERYTHING: KeyRange = { key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]) };

export function singleKey(key: string): KeyRange {
  return { key: utf8(key), rangeEnd: undefined };
}

export function spec(range: KeyRange, overrides: Partial<WatcherSpec> = {}): WatcherSpec {
  return { range, prevKv: false, noPut: false, noDelete: false, ...overrides };
}

export function create(
  number: number,
  range: KeyRange,
  next = 0,
  overrides: Partial<WatcherSpec> = {},
): Extract<WatchCommand, { kind: "create" }> {
  return {
    kind: "create",
    watcher: watcher(number),
    spec: spec(range, overrides),
    next: revision(next),
    seen: revision(0),
  };
}

export function eventPosition(main: number, sub = 0): EventPosition {
  return { main: revision(main), sub };
}

/**
 * Makes an event with the readable bytes `key@main|prev`, where `|prev` stands for the previous key-value.
 */
export function event(key: string, main: number, kind: "put" | "delete" = "put"): WatchEvent {
  const head = utf8(`${key}@${main}`);
  return {
    kind,
    main: revision(main),
    key,
    bytes: utf8(`${key}@${main}|prev`),
    headBytes: head.length,
  };
}

function formatPosition({ next, nextSub }: { readonly next: Revision; readonly nextSub?: number }): string {
  return nextSub === undefined ? `${next}` : `${next}.${nextSub}`;
}

export function describeItem(item: WatchItem): string {
  switch (item.kind) {
    case "created":
      return `created ${item.watcher} next=${formatPosition(item)} revision=${item.revision}`;
    case "events":
      return `${item.watchers.join()}: ${item.events.map((bytes) => binaryString(bytes)).join(" ")} revision=${item.revision} next=${formatPosition(item)}`;
    case "compacted":
      return `compacted ${item.watcher} at=${item.compactRevision}`;
    case "progress":
      return `progress ${item.watchers.join()} revision=${item.revision}`;
  }
}

/** A hub with short methods for tests. */
export class HubHarness {
  readonly hub: WatchHub;
  #sent = new Map<StreamId, number>();

  constructor(startRevision: number, options: Partial<WatchHubOptions> = {}) {
    this.hub = new WatchHub(
      { windowBytesMax: 1024 * 1024, deliveriesMax: 100, itemBytesMax: 1000, ...options },
      { revision: revision(startRevision), compactRevision: revision(-1) },
    );
  }

  open(id: number, windowBytes = 1024 * 1024, takesParts = true, client = ""): void {
    this.hub.open(stream(id), windowBytes, takesParts, [client, ""]);
  }

  command(id: number, ...commands: WatchCommand[]): void {
    const first = (this.#sent.get(stream(id)) ?? 0) + 1;
    this.#sent.set(stream(id), first + commands.length - 1);
    this.hub.command(stream(id), first, commands);
  }

  /** Feeds one batch, without a gap by default. */
  feed(
    events: readonly WatchEvent[],
    prevRevision = this.hub.revision as number,
    compactRevision = -1,
  ): void {
    this.hub.feed({
      prevRevision: revision(prevRevision),
      revision: revision(events.at(-1)?.main ?? prevRevision),
      compactRevision: revision(compactRevision),
      events,
    });
  }

  /** The first revision of the history that the hub needs. */
  nextHistoryRevision(): number | undefined {
    return this.hub.nextHistoryQuery()?.from.main;
  }

  /** Passes whole revisions of history. */
  history(from: number, next: number, events: readonly WatchEvent[]): void {
    this.hub.history({ from: eventPosition(from), next: eventPosition(next), withPrevious: true, events });
  }

  /**
   * Reads the needed history from `log` as a raft node does: whole revisions with up to `eventsMax` events
   * together, or that many events of a larger revision.
   */
  readHistory(log: readonly WatchEvent[], eventsMax: number): void {
    const query = this.hub.nextHistoryQuery();
    if (query === undefined) return;
    const { main, sub } = query.from;
    const remaining = log.filter((each) => (sub > 0 ? each.main === main : each.main >= main)).slice(sub);
    const last = remaining.at(-1)?.main;
    if (last === undefined) return; // not written yet
    let events = remaining.slice(0, eventsMax);
    let next = eventPosition(last + 1);
    const firstOmitted = remaining[eventsMax];
    if (firstOmitted !== undefined) {
      const completeRevisions = sub > 0 ? [] : events.filter((each) => each.main < firstOmitted.main);
      next =
        completeRevisions.length > 0
          ? eventPosition(firstOmitted.main)
          : eventPosition(firstOmitted.main, sub + events.length);
      if (completeRevisions.length > 0) events = completeRevisions;
    }
    const isRequested = ({ key }: WatchEvent): boolean =>
      query.ranges?.some((range) => matches(range, key)) ?? true;
    this.hub.history({ ...query, next, events: events.filter(isRequested) });
  }

  deliveries(): WatchDelivery[] {
    return this.hub.takeDeliveries();
  }

  /** Takes all pending deliveries, and returns their items as text. */
  deliveredItems(): string[] {
    return this.deliveries().flatMap(({ stream: id, items }) =>
      items.map((item) => `${id}/${describeItem(item)}`),
    );
  }
}

export function matches(range: KeyRange, key: string): boolean {
  return rangeContains(range, utf8(key));
}
