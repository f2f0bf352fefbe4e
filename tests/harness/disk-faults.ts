import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  readSync,
  realpathSync,
  rmSync,
  writeSync,
} from "node:fs";
import { constants } from "node:os";
import { basename, dirname, join } from "node:path";

import { compileLibrary } from "./preloaded-library";

// Makes the disks of real processes fail. LD_PRELOAD loads a small library
// (tests/faults/disks-and-clocks/disk-faults.c) into them. A disk is the data directory of one member. All
// disks of a cluster are in one directory, the root. A second directory, `<root>-faults`, stores the current
// faults and the data that have reached the disk.

/**
 * A part of a member's disk: its log, its state or its anchor. For other processes, the name of a file or
 * directory.
 */
export type DiskPart = "raft" | "state" | "anchor" | (string & {});

export interface CallFault {
  /** Only calls for this file or directory and everything in it. Default: all. */
  readonly part?: DiskPart;
  /** The error of the failing calls. Default: EIO. */
  readonly error?: "EIO" | "ENOSPC";
  /** The number of calls that fail. Default: all until `release`. */
  readonly times?: number;
}

export interface Stall {
  /** Only syncs of this file or directory and everything in it. Default: all. */
  readonly part?: DiskPart;
  /** The delay of each sync in milliseconds. Without it, no sync ends until `release`. */
  readonly eachMs?: number;
}

/**
 * Returns environment variables that give a process and its children faulty disks.
 *
 * @param root The directory whose subdirectories are the disks. Only its parent must already exist.
 */
export function diskFaultsEnvironment(root: string): Record<string, string> {
  return { LD_PRELOAD: compileLibrary("disk-faults"), DISK_FAULTS_ROOT: canonical(root) };
}

/**
 * Makes syncs of files and directories fail. As on Linux, the data that were unsynced until then never reach
 * the disk.
 */
export function failSyncs(dataDir: string, fault: CallFault = {}): void {
  setRule(dataDir, syncRuleOffset, { ...ruleOf(fault) });
}

/** Makes writes fail, and the creation of files and directories. */
export function failWrites(dataDir: string, fault: CallFault = {}): void {
  setRule(dataDir, writeRuleOffset, { ...ruleOf(fault) });
}

/** Makes the disk full until `release`. */
export function fillDisk(dataDir: string): void {
  failWrites(dataDir, { error: "ENOSPC" });
}

/** Delays syncs. */
export function stallSyncs(dataDir: string, { part = "", eachMs }: Stall = {}): void {
  setRule(dataDir, syncRuleOffset, { part, delayMs: eachMs ?? untilReleased, times: 0, error: 0 });
}

/** Makes the disk report syncs as done without doing them. In a power loss, guarantees must then break. */
export function lieAboutSyncs(dataDir: string): void {
  setFlag(dataDir, fakeSyncsOffset, 1);
}

/** Starts recording syncs for `recordedSyncs`. */
export function startRecordingSyncs(dataDir: string): void {
  rmSync(join(faultsDirectoryOf(dataDir), "syncs"), { force: true });
  setFlag(dataDir, recordSyncsOffset, 1);
}

/** The syncs since `startRecordingSyncs`, in order, such as `fdatasync raft/000004.log`. */
export function recordedSyncs(dataDir: string): string[] {
  const path = join(faultsDirectoryOf(dataDir), "syncs");
  return existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
}

/** Ends all faults of a disk. */
export function release(dataDir: string): void {
  setRule(dataDir, syncRuleOffset, noRule);
  setRule(dataDir, writeRuleOffset, noRule);
  setFlag(dataDir, fakeSyncsOffset, 0);
}

/**
 * The number of calls that failed, were delayed or were falsely reported as done, since the disk was created.
 */
export function injectedFaultCount(dataDir: string): number {
  return withControl(dataDir, (file) => {
    const word = Buffer.alloc(4);
    readSync(file, word, 0, 4, faultCountOffset);
    return word.readInt32LE();
  });
}

/** The directory in which the library stores its data about a disk. */
export function faultsDirectoryOf(dataDir: string): string {
  const path = canonical(dataDir);
  return join(`${dirname(path)}-faults`, basename(path));
}

/** Returns the path as the kernel knows it. The last part need not exist. */
function canonical(path: string): string {
  return join(realpathSync(dirname(path)), basename(path));
}

// Offsets in `struct control` of disk-faults.c: two rules of 64 bytes, then 32-bit words.
const syncRuleOffset = 0;
const writeRuleOffset = 64;
const ruleDelayOffset = 4;
const ruleErrorOffset = 8;
const rulePartOffset = 12;
const partBytesMax = 51;
const fakeSyncsOffset = 128;
const recordSyncsOffset = 132;
const faultCountOffset = 136;
const controlBytes = 140;
const untilReleased = -1;
const always = -1;

interface Rule {
  readonly part: string;
  readonly times: number;
  readonly delayMs: number;
  readonly error: number;
}

const noRule: Rule = { part: "", times: 0, delayMs: 0, error: 0 };

function ruleOf({ part = "", error = "EIO", times = always }: CallFault): Rule {
  return { part, times, delayMs: 0, error: constants.errno[error] };
}

/**
 * Writes the parameters of a rule before the field that activates it, because processes read the rule at any
 * time.
 */
function setRule(dataDir: string, offset: number, { part, times, delayMs, error }: Rule): void {
  if (Buffer.byteLength(part) > partBytesMax) throw new Error(`"${part}" is too long for a part of a disk`);
  withControl(dataDir, (file) => {
    writeSync(file, int32(0), 0, 4, offset);
    writeSync(file, int32(0), 0, 4, offset + ruleDelayOffset);
    const parameters = Buffer.alloc(writeRuleOffset - ruleErrorOffset);
    parameters.writeInt32LE(error);
    parameters.write(part, rulePartOffset - ruleErrorOffset);
    writeSync(file, parameters, 0, parameters.length, offset + ruleErrorOffset);
    writeSync(file, int32(times), 0, 4, offset);
    writeSync(file, int32(delayMs), 0, 4, offset + ruleDelayOffset);
  });
}

function setFlag(dataDir: string, offset: number, value: number): void {
  withControl(dataDir, (file) => writeSync(file, int32(value), 0, 4, offset));
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32LE(value);
  return bytes;
}

/** Creates the files if needed, because a fault may be set before the first process uses the disk. */
function withControl<T>(dataDir: string, use: (file: number) => T): T {
  const faultsDirectory = faultsDirectoryOf(dataDir);
  mkdirSync(faultsDirectory, { recursive: true });
  const path = join(faultsDirectory, "control");
  const isNew = !existsSync(path);
  const file = openSync(path, isNew ? "w+" : "r+");
  try {
    if (isNew) writeSync(file, Buffer.alloc(controlBytes), 0, controlBytes, 0);
    return use(file);
  } finally {
    closeSync(file);
  }
}
