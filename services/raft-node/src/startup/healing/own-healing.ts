/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId, pause, systemClock } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";
import {
  explainFence,
  fenceOf,
  recoverMember,
  StorageIdentityError,
  type DamagedPart,
  type FenceMark,
} from "@quorate/storage";
import { FencedError } from "../../disk/damage";
import { awaitVerdict, type PeerAccess } from "../../healing/ask-leader";
import type { Applicant, Verdict } from "../../healing/heal-messages";
import { ANCHOR_FILE, LOG_DIRECTORY } from "../../log/log-end";
import { hasBegun } from "../data-directory";
import { prepareFounding, readFoundingRecord } from "../founding/founding-record";
import { isHalfRestored } from "../restore/target-directory";
import { ADMISSION_FILE, readAdmission, writeAdmission } from "./admission-file";
import { hasSetAside, hindranceOnDisk, isSettingAside, setAside } from "./set-aside";

export interface OwnHealingOptions extends Pick<Applicant, "name" | "peerUrls" | "clientUrls" | "clusterId"> {
  /** The raft-node's directory. */
  readonly dataDir: string;
  readonly autoHeal: boolean;
  readonly autoHealLimit: number;
  readonly wish?: Applicant["wish"] | undefined;
  /** Despite a wish, an empty directory may be that of a founder, or of a member that a person has added. */
  readonly mayBeExpected?: boolean;
}

export interface OwnHealingDependencies {
  readonly logger: Logger;
  /** Connects with the permissions of a raft-node. Called only if the cluster must be asked. */
  readonly connect: (as: MemberId) => Promise<PeerAccess>;
}

const DISK_CHECK_MS = 2000;
const REPEAT_TEXT_CHECKS = 15;

/** What a member does about its own directory before it starts. Each step may be repeated after a crash. */
export class OwnHealing {
  constructor(
    private readonly options: OwnHealingOptions,
    private readonly dependencies: OwnHealingDependencies,
  ) {}

  /** Whether the directory has no member, and must never found a cluster or start under an id that it had before. */
  get mustApply(): boolean {
    const { dataDir, wish = "return", mayBeExpected = false } = this.options;
    if (hasBegun(dataDir) || isHalfRestored(dataDir) || hasLostLog(dataDir)) return false;
    return (
      (wish !== "return" && !mayBeExpected) || readAdmission(dataDir) !== undefined || hasSetAside(dataDir)
    );
  }

  /**
   * Sets damaged data aside. A log stays in place until the leader would admit this member again, because a cluster without a
   * majority may need it.
   *
   * @param beforeLogGoes Notes elsewhere that this member has run.
   * @throws {FencedError} Only a person can help.
   */
  async setDamageAside(beforeLogGoes: () => Promise<void> = async () => {}): Promise<void> {
    const { dataDir, autoHeal } = this.options;
    const { logger } = this.dependencies;
    if (isSettingAside(dataDir))
      return logger.warn("healing: the old data are set aside", { path: setAside(dataDir) });
    if (!autoHeal || isHalfRestored(dataDir)) return;
    const mark = fenceOf(dataDir);
    const isLogLost = hasLostLog(dataDir);
    if (mark?.isOnlyCopy === true || (mark === undefined && !isLogLost)) return;
    const why = mark?.why ?? "its log is gone";
    if (mark?.part === "state" && !isLogLost) {
      await this.#awaitDisk("state");
      return logger.warn("healing: the damaged state is set aside, and is fetched again", {
        path: recoverMember(dataDir),
        why,
      });
    }
    logger.warn(`this member can't go on with its data, and asks to replace itself: ${why}`);
    await this.#awaitDisk("log");
    const verdict = await this.#ask({ id: drawId(), formerId: idIn(mark) }, true);
    if (verdict.kind !== "granted")
      throw new FencedError(
        `Cannot heal: ${verdict.why}. ${mark === undefined ? "Its log is gone." : explainFence(dataDir, mark)}`,
      );
    await beforeLogGoes();
    logger.warn("healing: the old data are set aside", { path: setAside(dataDir), why });
  }

  /**
   * Asks the leader until it has admitted this directory as a learner.
   *
   * @throws {StorageIdentityError} The leader refuses it.
   */
  async apply(): Promise<{ readonly memberId: MemberId; readonly clusterId: bigint }> {
    const { dataDir, name } = this.options;
    mkdirSync(dataDir, { recursive: true, mode: 0o700 });
    const stored = readAdmission(dataDir);
    // Without the founding record, nobody knows whether the id has been used.
    const isUnused = stored !== undefined && (!stored.isGranted || readFoundingRecord(dataDir) !== undefined);
    if (!isUnused && existsSync(join(dataDir, LOG_DIRECTORY))) setAside(dataDir); // a first start under another id
    const memberId = isUnused ? stored.memberId : drawId();
    if (!isUnused) writeAdmission(dataDir, { memberId, isGranted: false });
    const verdict = await this.#ask({ id: memberId }, false);
    if (verdict.kind !== "granted") {
      rmSync(join(dataDir, ADMISSION_FILE));
      if (verdict.kind === "expired") return this.apply();
      throw new StorageIdentityError(`Cannot start ${name} without data: ${verdict.why}.`);
    }
    prepareFounding(dataDir);
    writeAdmission(dataDir, { memberId, isGranted: true });
    this.dependencies.logger.warn("healing: this member is admitted as a learner", {
      member: hexId(memberId),
    });
    return { memberId, clusterId: verdict.clusterId };
  }

  async #ask(ids: Pick<Applicant, "id" | "formerId">, isTrial: boolean): Promise<Verdict> {
    const { logger, connect } = this.dependencies;
    const access = await connect(ids.id);
    await using _connection = access.transport;
    return await awaitVerdict(
      { kind: "admit", applicant: applicantOf(this.options, ids), isTrial },
      { ...access, logger },
    );
  }

  async #awaitDisk(part: DamagedPart): Promise<void> {
    const { dataDir, autoHealLimit: perHourMax } = this.options;
    for (let checks = 0; ; checks += 1) {
      const why = hindranceOnDisk(dataDir, part, { perHourMax, now: Date.now() });
      if (why === undefined) return;
      if (checks % REPEAT_TEXT_CHECKS === 0) this.dependencies.logger.warn(`healing waits: ${why}`);
      await pause(DISK_CHECK_MS, systemClock);
    }
  }
}

export function applicantOf(
  { name, peerUrls, clientUrls, clusterId, wish = "return" }: OwnHealingOptions,
  ids: Pick<Applicant, "id" | "formerId">,
): Applicant {
  return { ...ids, name, peerUrls, clientUrls, clusterId, wish, clusterVersionMax: CLUSTER_VERSION_MAX };
}

export function drawId(): MemberId {
  return (randomBytes(8).readBigUInt64BE() | 1n) as MemberId;
}

/** Whether parts of a member that has run are there, but not its log. */
function hasLostLog(dataDir: string): boolean {
  if (existsSync(join(dataDir, LOG_DIRECTORY))) return false;
  return (
    readFoundingRecord(dataDir)?.hasBegun ??
    [ANCHOR_FILE, "state"].some((name) => existsSync(join(dataDir, name)))
  );
}

function idIn(mark: FenceMark | undefined): MemberId | undefined {
  return mark !== undefined && /^[0-9a-f]{1,16}$/.test(mark.memberId)
    ? (parseHexId(mark.memberId) as MemberId)
    : undefined;
}
