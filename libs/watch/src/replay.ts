import type { Revision } from "@quorate/mvcc";
import type { Watcher } from "./watcher";
import { WatcherIndex } from "./watcher-index";
import type { WatchEvent } from "./types";

/**
 * The replay groups of one watch stream, in the order in which they are served. A replay group is a set of
 * watchers that get the same past events.
 */
interface StreamGroups {
  readonly groups: Map<string, ReplayGroup>;
  /** The total size of the events that were collected for these groups but not sent yet. */
  bytes: number;
}

/**
 * Watchers of one watch stream that have the same spec and the same next revision, and so get the same past
 * events.
 */
export class ReplayGroup {
  /** Events found for the group but not sent yet. */
  part: ReplayPart | undefined;

  constructor(
    readonly watchers: Watcher[],
    readonly streamGroups: StreamGroups,
  ) {}

  /** The group's first watcher. It stands for all of them, because they want the same events. */
  get first(): Watcher {
    return this.watchers[0]!;
  }
}

/** Events of consecutive revisions that are sent together. */
export class ReplayPart {
  readonly events: Uint8Array[] = [];
  bytes = 0;
  /** The revision of the newest event in this part. */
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
 * Sends past events to unsynced watchers. Watchers that need the same events form a group, and each group
 * gets its events in batches (parts).
 *
 * @param events Complete revisions, in order.
 * @param partBytesMax Once a part has this size, it is sent at the end of the current revision.
 * @param send Sends `part` to the group. Returns false if it can't. The group then gets nothing more in this
 *   call. `isGroupsLastPart` is true if none of the remaining events is for the group.
 * @param postpone Called instead of `send` for a group that won't fit, because earlier groups already fill
 *   the stream's queue. This limits the work for a stream with thousands of watchers to about what its queue
 *   can take.
 * @returns The groups that have been sent everything.
 */
export function replay(
  watchers: Iterable<Watcher>,
  events: readonly WatchEvent[],
  partBytesMax: number,
  send: (group: ReplayGroup, part: ReplayPart, isGroupsLastPart: boolean) => boolean,
  postpone?: (group: ReplayGroup, part: ReplayPart) => void,
): Iterable<ReplayGroup> {
  const activeGroups = groupWatchers(watchers);
  const groupsByKeyRange = new WatcherIndex<ReplayGroup>();
  for (const group of activeGroups) groupsByKeyRange.addAll(group.first.ranges, group);
  const takePart = (group: ReplayGroup): ReplayPart => {
    const part = group.part!;
    group.part = undefined;
    group.streamGroups.bytes -= part.bytes;
    return part;
  };
  const stopReplayingTo = (group: ReplayGroup): void => {
    activeGroups.delete(group);
    groupsByKeyRange.deleteAll(group.first.ranges, group);
  };
  const sendPendingPart = (group: ReplayGroup, isGroupsLastPart: boolean): void => {
    if (group.part !== undefined && !send(group, takePart(group), isGroupsLastPart)) stopReplayingTo(group);
  };
  const freeBytesByOverfullStream = new Map<StreamGroups, number>();
  const postponeGroupsThatDoNotFit = (freeBytes: number, { groups }: StreamGroups): void => {
    let keptBytes = 0;
    for (const [groupKey, group] of groups) {
      if (group.part === undefined) continue;
      if (keptBytes < freeBytes) keptBytes += group.part.bytes;
      else {
        postpone!(group, takePart(group));
        stopReplayingTo(group);
        groups.delete(groupKey);
      }
    }
  };
  for (let eventIndex = 0; eventIndex < events.length && activeGroups.size > 0;) {
    const revisionEndIndex = endOfRevision(events, eventIndex);
    const revision = events[eventIndex]!.main;
    const groupsWithFullPart = new Set<ReplayGroup>();
    for (; eventIndex < revisionEndIndex; eventIndex += 1) {
      const event = events[eventIndex]!;
      groupsByKeyRange.visit(event.key, (group) => {
        if (!group.first.wants(event)) return;
        group.part ??= new ReplayPart(revision);
        const encodedEvent = group.first.encodedEvent(event);
        group.part.add(revision, encodedEvent);
        const { streamGroups } = group;
        streamGroups.bytes += encodedEvent.length;
        if (postpone !== undefined && streamGroups.groups.size > 1) {
          const { freeBytes } = group.first.stream.queue;
          if (streamGroups.bytes > 2 * freeBytes) freeBytesByOverfullStream.set(streamGroups, freeBytes);
        }
        if (group.part.bytes >= partBytesMax) groupsWithFullPart.add(group);
      });
      if (freeBytesByOverfullStream.size === 0) continue;
      freeBytesByOverfullStream.forEach(postponeGroupsThatDoNotFit);
      freeBytesByOverfullStream.clear();
    }
    for (const group of groupsWithFullPart) sendPendingPart(group, false);
  }
  for (const group of [...activeGroups]) sendPendingPart(group, true);
  return activeGroups;
}

/** Returns the index just past the last event that has the same revision as `events[from]`. */
export function endOfRevision(events: readonly WatchEvent[], from: number): number {
  const { main: revision } = events[from]!;
  let endIndex = from + 1;
  while (endIndex < events.length && events[endIndex]!.main === revision) endIndex += 1;
  return endIndex;
}

function groupWatchers(watchers: Iterable<Watcher>): Set<ReplayGroup> {
  const groupsByStream = new Map<Watcher["stream"], StreamGroups>();
  const groups = new Set<ReplayGroup>();
  for (const watcher of watchers) {
    const streamGroups = groupsByStream.getOrInsertComputed(watcher.stream, () => ({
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
