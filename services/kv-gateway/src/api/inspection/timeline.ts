import {
  visibleEvents,
  mergeEventRecords,
  type ClusterEvent,
  type RevisionTime,
  type TimelineResponse,
} from "@quorate/inspection";
import type { StatusWithTimeline } from "@quorate/wire";

/**
 * Merges the cluster events that the members have recorded, so that an event appears no matter which member
 * observed it.
 */
export function mergeEvents(statuses: readonly StatusWithTimeline[], isRoot: boolean): ClusterEvent[] {
  return visibleEvents(mergeEventRecords(parseTimelines(statuses).flatMap(({ events = [] }) => events)), {
    isRoot,
  });
}

/**
 * Merges the members' estimates of when each revision was written. Each estimate is a time interval, and the
 * narrowest one per revision is kept. The result is sorted by revision.
 */
export function mergeRevisionTimes(statuses: readonly StatusWithTimeline[]): RevisionTime[] {
  const intervalWidthOf = ({ earliest, latest }: RevisionTime): number => latest - earliest;
  return parseTimelines(statuses)
    .flatMap(({ times = [] }) => times)
    .sort(
      (a, b) => a.revision - b.revision || intervalWidthOf(a) - intervalWidthOf(b) || a.earliest - b.earliest,
    )
    .filter(({ revision }, index, all) => all[index - 1]?.revision !== revision);
}

function parseTimelines(statuses: readonly StatusWithTimeline[]): TimelineResponse[] {
  return statuses.map(({ timeline = "{}" }) => JSON.parse(timeline) as TimelineResponse);
}
