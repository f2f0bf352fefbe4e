import type { SurveyedCopy, Survey } from "@quorate/lifecycle";
import { compareLogEnds } from "@quorate/lineage";
import { pickWitnessKeys, roleIn } from "@quorate/quorum";
import { describeCopy, hasCopy, listQuarantined } from "./copies";
import { endOf, lastEntry, type DataCopy } from "./data";
import { Machine } from "./machine";

/** A survey, and the disk behind each of its copies. */
export interface SurveyWithCopies {
  readonly survey: Survey;
  readonly dataCopies: ReadonlyMap<SurveyedCopy, DataCopy>;
}

/** The copies that `quorate recover` can read on this machine. */
export function localCopies(machine: Machine): DataCopy[] {
  const { backup } = machine.world;
  return [
    ...(hasCopy(machine) ? [machine] : []),
    ...(backup?.disk.record.identity?.cluster === clusterNameOf(machine) ? [backup] : []),
    ...listQuarantined(machine),
  ];
}

export function clusterNameOf({ disk, flags }: Machine): string {
  return disk.record.identity?.cluster ?? flags.cluster;
}

/** @param local The copies that this machine can read. The first one names the members. */
export function surveyFrom(machine: Machine, local: readonly DataCopy[]): SurveyWithCopies {
  if (local.length === 0)
    return {
      dataCopies: new Map(),
      survey: { members: [], copies: [], gaps: [], memberWithLeader: undefined, running: [] },
    };
  const own = local[0]!.disk.data!;
  const node = local[0] === machine ? machine.node : undefined;
  const listed = node?.membership ?? lastEntry(own).membership;
  // A member that runs asks the others through its broker, and the list of the most up-to-date copy counts.
  const responsivePeers =
    node
      ?.peers()
      .filter(({ id, data }) => data.commit > 0 && listed.members.some((member) => member.id === id)) ?? [];
  const [mostUpToDate] = [...(node ? [node] : []), ...responsivePeers].sort((a, b) =>
    compareLogEnds(endOf(b.data), endOf(a.data)),
  );
  const { members: all, configuration } = mostUpToDate?.membership ?? listed;
  const members = all.map((member) => ({ ...member, role: roleIn(configuration, member.id) }));
  const joint = configuration.outgoing.length > 0 ? configuration : undefined;
  const others = [...listed.members, ...members]
    .flatMap(({ peerUrls }) => machine.world.network.reach(machine, peerUrls[0]!) ?? [])
    .filter((other) => other !== machine && other.node?.data.origin === own.origin);
  const holders = new Map(
    [...local, ...new Set(others)].map((dataCopy) => [
      describeForSurvey(dataCopy, local.includes(dataCopy) ? machine.name : undefined),
      dataCopy,
    ]),
  );
  const nodes = [...(node ? [node] : []), ...others.map((other) => other.node!)];
  const copies = [...holders.keys()];
  const gaps = members
    .filter(({ id }) => !copies.some(({ memberId }) => memberId === id))
    .map(({ id, name }) => ({ name, memberId: id, why: "no answer" }));
  const led = nodes.find(({ leader }) => leader !== undefined)?.machine.name;
  const witnessObjects = Object.values(pickWitnessKeys(configuration));
  return {
    dataCopies: holders,
    survey: {
      members,
      joint,
      witnessObjects,
      copies,
      gaps,
      memberWithLeader: led,
      running: nodes.map(({ id }) => id),
    },
  };
}

function describeForSurvey(dataCopy: DataCopy, directory: string | undefined): SurveyedCopy {
  const stored = dataCopy.disk.data!.compacted === undefined ? "whole" : "compacted";
  const description = describeCopy(
    dataCopy,
    dataCopy instanceof Machine && dataCopy.node ? "running" : stored,
  );
  // The model has no short logs. A corrupt state, too, keeps a log from going on in place.
  const copy = { ...description, isLogShort: dataCopy.disk.corruption !== undefined };
  return directory !== undefined && dataCopy.kind !== "backup" ? { ...copy, directory } : copy;
}
