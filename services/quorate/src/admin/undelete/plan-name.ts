/**
 * The facts that the name of an undo plan encodes. A dry run of `quorate undelete` prints this name, and the
 * user passes it to `--plan` to carry the plan out.
 *
 * The name contains the revision to go back to, and the revision at which the plan was made. It needs both,
 * because the cluster forgets the times of old revisions. The name also contains a checksum of the request
 * and the cluster id. If `--as-of` was an age such as 10m, the name contains the absolute time that the age
 * stood for.
 */
import { crc32, utf8 } from "@quorate/base";
import type { KeyRange } from "@quorate/client";
import { usageError } from "../../terminal/command-error";
import type { Moment } from "../past/as-of";
import type { PastKeys } from "../past/past-keys";

export interface PlanIdentity {
  readonly source: PastKeys["source"];
  /** The revision to which the keys go back. */
  readonly pastRevision: number;
  /** The cluster's revision when the plan was made. */
  readonly plannedAt: number;
  /**
   * True if the plan was carried out without a dry run, so that nobody reviewed it. Such a plan skips each
   * key whose value at the `--as-of` time is uncertain. It must skip the same keys when it is resumed after
   * an interruption.
   */
  readonly isUnreviewed: boolean;
}

/**
 * The arguments that must be the same when an undo plan is shown and when it is carried out with `--plan`.
 */
export interface UndoPlanRequest {
  readonly range: KeyRange;
  readonly namespace: string | undefined;
  readonly moment: Moment;
  /** The key prefixes given with `--replace`. */
  readonly replaced: readonly string[];
  /** The key prefixes given with `--rerun`. */
  readonly rerun: readonly string[];
  readonly clusterId: bigint;
}

const PLAN_NAME_PATTERN =
  /^(?<source>history|backups|snapshot)-(?<past>[1-9]\d{0,15})-(?<plannedAt>[1-9]\d{0,15})-(?<checksum>[0-9a-f]{4})(?:-(?<time>\d{1,15}))?(?<unseen>-unseen)?$/;

export function planName(
  { source, pastRevision, plannedAt, isUnreviewed }: PlanIdentity,
  request: UndoPlanRequest,
): string {
  const { moment } = request;
  const timeSuffix = "age" in moment ? `-${moment.time}` : "";
  return `${source}-${pastRevision}-${plannedAt}-${checksumOf(request)}${timeSuffix}${isUnreviewed ? "-unseen" : ""}`;
}

/**
 * If `moment` is an age such as 10m, replaces its time with the absolute time that is recorded in the plan's
 * name. So the age means the same time as when the plan was shown.
 *
 * @throws {CommandError} `planName` isn't the name of a plan.
 */
export function pinnedMoment(moment: Moment, planName: string | undefined): Moment {
  const recordedTime = planName === undefined ? undefined : planNameParts(planName)["time"];
  return "age" in moment && recordedTime !== undefined ? { ...moment, time: Number(recordedTime) } : moment;
}

/**
 * Parses the name of a plan, and checks that it belongs to this request.
 *
 * @throws {CommandError} The plan was made for another request.
 */
export function parsePlanName(name: string, request: UndoPlanRequest): PlanIdentity {
  const { source, past, plannedAt, checksum, unseen } = planNameParts(name);
  if (checksum !== checksumOf(request))
    throw usageError(
      "That plan was made for other keys, or for another --as-of, --replace, --rerun or cluster. Nothing was changed. Give the same again, or leave --plan out.",
    );
  return {
    source: source as PlanIdentity["source"],
    pastRevision: Number(past),
    plannedAt: Number(plannedAt),
    isUnreviewed: unseen !== undefined,
  };
}

function planNameParts(name: string): Readonly<Record<string, string | undefined>> {
  const parts = PLAN_NAME_PATTERN.exec(name)?.groups;
  if (parts === undefined)
    throw usageError(`"${name}" is not the name of a plan. Run the command without --plan to get one.`);
  return parts;
}

function checksumOf({ range, namespace, moment, replaced, rerun, clusterId }: UndoPlanRequest): string {
  const checksumInputs = [
    [...range.start],
    range.end && [...range.end],
    namespace,
    moment,
    ...replaced,
    ...rerun.map((keyPrefix) => [keyPrefix]),
    `${clusterId}`,
  ];
  return (crc32(utf8(JSON.stringify(checksumInputs))) & 0xffff).toString(16).padStart(4, "0");
}
