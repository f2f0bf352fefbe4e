import type { Revision } from "@quorate/mvcc";
import type { Watcher } from "./watcher";
import { WatcherIndex } from "./watcher-index";
import type { WatchEvent } from "./types";

/** The groups of one stream, in the order in which they are served. */
interface StreamGroups {
  readonly groups: Map<string, ReplayGroup>;
  /** The total size of the unsent parts of these groups. */
  bytes: number;
}

/** Watchers of one stream with the same spec and the same next revision. They all get the same events. */
export class ReplayGroup {
  /** Events found for the group but not sent yet. */
  part: ReplayPart | undefined;

  constructor(
    readonly watchers: Watcher[],
    readonly streamGroups: StreamGroups,
  ) {}

  get first(): Watcher {
    return this.watchers[0]!;
  }
}

/** Events of consecutive revisions that are sent together. */
export class ReplayPart {
  readonly events: Uint8Array[] = [];
  bytes = 0;
  last: Revision;

  constructor(readonly first: Revision) {
    this.last = first;
  }

  add(revision: Revision, event: Uint8Array): void {
    this.last = revision;
    this.events.push(event);
    this.bytes += event.length;
  }
}

/**
 * Sends past events to unsynced watchers.
 *
 * @param events Complete revisions, in order.
 * @param partBytesMax A part is sent at the end of the revision in which it reaches this size.
 * @param send Sends `part` to the group. Returns false if it can't. The group then gets nothing more in this
 *   call. With `isLast`, none of the remaining events is for the group.
 * @param postpone Called instead of `send` as soon as the groups before this one are sure to fill the
 *   stream's queue. So a stream with thousands of watchers costs little more than what its queue can take.
 * @returns The groups that have been sent everything.
 */
export function replay(
  watchers: Iterable<Watcher>,
  events: readonly WatchEvent[],
  partBytesMax: number,
  send: (group: ReplayGroup, part: ReplayPart, isLast: boolean) => boolean,
  postpone?: (group: ReplayGroup, part: ReplayPart) => void,
): Iterable<ReplayGroup> {
  const waiting = groupWatchers(watchers);
  const index = new WatcherIndex<ReplayGroup>();
  for (const group of waiting) index.addAll(group.first.ranges, group);
  const takePart = (group: ReplayGroup): ReplayPart => {
    const part = group.part!;
    group.part = undefined;
    group.streamGroups.bytes -= part.bytes;
    return part;
  };
  const stop = (group: ReplayGroup): void => {
    waiting.delete(group);
    index.deleteAll(group.first.ranges, group);
  };
  const flush = (group: ReplayGroup, isLast: boolean): void => {
    if (group.part !== undefined && !send(group, takePart(group), isLast)) stop(group);
  };
  const overfull = new Map<StreamGroups, number>();
  const postponeExcess = (freeBytes: number, { groups }: StreamGroups): void => {
    let bytes = 0;
    for (const [name, group] of groups) {
      if (group.part === undefined) continue;
      if (bytes < freeBytes) bytes += group.part.bytes;
      else {
        postpone!(group, takePart(group));
        stop(group);
        groups.delete(name);
      }
    }
  };
  for (let eventIndex = 0; eventIndex < events.length && waiting.size > 0;) {
    const end = endOfRevision(events, eventIndex);
    const revision = events[eventIndex]!.main;
    const full = new Set<ReplayGroup>();
    for (; eventIndex < end; eventIndex += 1) {
      const event = events[eventIndex]!;
      index.visit(event.key, (group) => {
        if (!group.first.wants(event)) return;
        group.part ??= new ReplayPart(revision);
        const bytes = group.first.encodedEvent(event);
        group.part.add(revision, bytes);
        const { streamGroups } = group;
        streamGroups.bytes += bytes.length;
        if (postpone !== undefined && streamGroups.groups.size > 1) {
          const { freeBytes } = group.first.stream.queue;
          if (streamGroups.bytes > 2 * freeBytes) overfull.set(streamGroups, freeBytes);
        }
        if (group.part.bytes >= partBytesMax) full.add(group);
      });
      if (overfull.size === 0) continue;
      overfull.forEach(postponeExcess);
      overfull.clear();
    }
    for (const group of full) flush(group, false);
  }
  for (const group of [...waiting]) flush(group, true);
  return waiting;
}

/** Returns the index after the last event that has the same revision as the one at `from`. */
export function endOfRevision(events: readonly WatchEvent[], from: number): number {
  const { main } = events[from]!;
  let to = from + 1;
  while (to < events.length && events[to]!.main === main) to += 1;
  return to;
}

function groupWatchers(watchers: Iterable<Watcher>): Set<ReplayGroup> {
  const byStream = new Map<Watcher["stream"], StreamGroups>();
  const groups = new Set<ReplayGroup>();
  for (const watcher of watchers) {
    const streamGroups = byStream.getOrInsertComputed(watcher.stream, () => ({
      groups: new Map(),
      bytes: 0,
    }));
    const groupKey = `${watcher.next} ${watcher.specText}`;
    const group = streamGroups.groups.get(groupKey);
    if (group !== undefined) {
      group.watchers.push(watcher);
      continue;
    }
    const newGroup = new ReplayGroup([watcher], streamGroups);
    streamGroups.groups.set(groupKey, newGroup);
    groups.add(newGroup);
  }
  return groups;
}
