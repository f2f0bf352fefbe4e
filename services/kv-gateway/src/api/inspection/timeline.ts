import {
  visibleEvents,
  mergeEventRecords,
  type ClusterEvent,
  type RevisionTime,
  type TimelineResponse,
} from "@quorate/inspection";
import type { StatusWithTimeline } from "@quorate/wire";

/** Puts the events of all members together, so that it doesn't matter which of them has seen one. */
export function mergeEvents(statuses: readonly StatusWithTimeline[], isRoot: boolean): ClusterEvent[] {
  return visibleEvents(mergeEventRecords(parseTimelines(statuses).flatMap(({ events = [] }) => events)), {
    isRoot,
  });
}

/** Returns the narrowest time that a member knows for each revision, by rising revision. */
export function mergeRevisionTimes(statuses: readonly StatusWithTimeline[]): RevisionTime[] {
  const widthOf = ({ earliest, latest }: RevisionTime): number => latest - earliest;
  return parseTimelines(statuses)
    .flatMap(({ times = [] }) => times)
    .sort((a, b) => a.revision - b.revision || widthOf(a) - widthOf(b) || a.earliest - b.earliest)
    .filter(({ revision }, index, all) => all[index - 1]?.revision !== revision);
}

function parseTimelines(statuses: readonly StatusWithTimeline[]): TimelineResponse[] {
  return statuses.map(({ timeline = "{}" }) => JSON.parse(timeline) as TimelineResponse);
}
