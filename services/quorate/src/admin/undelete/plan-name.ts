/**
 * The name of a plan pins both its revisions, because the history forgets times as they age. A checksum of the request and the cluster follows,
 * and for an age such as 10m the instant that it has meant.
 */
import { crc32, utf8 } from "@quorate/base";
import type { KeyRange } from "@quorate/client";
import { usageError } from "../../terminal/command-error";
import type { Moment } from "../past/as-of";
import type { PastKeys } from "../past/past-keys";

export interface PlanFacts {
  readonly source: PastKeys["source"];
  readonly pastRevision: number;
  readonly plannedAt: number;
  /** True for a plan that leaves uncertain keys alone. It must still do so after an interruption. */
  readonly isUnseen: boolean;
}

/** What must be the same when a plan is carried out. */
export interface PlanRequest {
  readonly range: KeyRange;
  readonly namespace: string | undefined;
  readonly moment: Moment;
  readonly replaced: readonly string[];
  readonly rerun: readonly string[];
  readonly clusterId: bigint;
}

const PLAN_NAME =
  /^(?<source>history|backups|snapshot)-(?<past>[1-9]\d{0,15})-(?<plannedAt>[1-9]\d{0,15})-(?<checksum>[0-9a-f]{4})(?:-(?<time>\d{1,15}))?(?<unseen>-unseen)?$/;

export function planName(
  { source, pastRevision, plannedAt, isUnseen }: PlanFacts,
  request: PlanRequest,
): string {
  const { moment } = request;
  const instant = "age" in moment ? `-${moment.time}` : "";
  return `${source}-${pastRevision}-${plannedAt}-${checksumOf(request)}${instant}${isUnseen ? "-unseen" : ""}`;
}

/** An age means the same instant as when the plan was shown. @throws {CommandError} That is no name of a plan. */
export function pinnedMoment(moment: Moment, name: string | undefined): Moment {
  const time = name === undefined ? undefined : partsOf(name)["time"];
  return "age" in moment && time !== undefined ? { ...moment, time: Number(time) } : moment;
}

/** @throws {CommandError} The plan was made for another request. */
export function planNamed(name: string, request: PlanRequest): PlanFacts {
  const { source, past, plannedAt, checksum, unseen } = partsOf(name);
  if (checksum !== checksumOf(request))
    throw usageError(
      "That plan was made for other keys, or for another --as-of, --replace, --rerun or cluster. Nothing was changed. Give the same again, or leave --plan out.",
    );
  return {
    source: source as PlanFacts["source"],
    pastRevision: Number(past),
    plannedAt: Number(plannedAt),
    isUnseen: unseen !== undefined,
  };
}

function partsOf(name: string): Readonly<Record<string, string | undefined>> {
  const parts = PLAN_NAME.exec(name)?.groups;
  if (parts === undefined)
    throw usageError(`"${name}" is not the name of a plan. Run the command without --plan to get one.`);
  return parts;
}

function checksumOf({ range, namespace, moment, replaced, rerun, clusterId }: PlanRequest): string {
  const asked = [
    [...range.start],
    range.end && [...range.end],
    namespace,
    moment,
    ...replaced,
    ...rerun.map((start) => [start]),
    `${clusterId}`,
  ];
  return (crc32(utf8(JSON.stringify(asked))) & 0xffff).toString(16).padStart(4, "0");
}
