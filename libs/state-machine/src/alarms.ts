import { afterPrefix, EMPTY_BYTES, invariant, utf8 } from "@quorate/base";
import { mayPut } from "@quorate/mvcc";
import { couldBeQuorum } from "@quorate/quorum";
import type { Membership } from "./membership/membership";
import type { Alarm, AlarmError, AlarmRequest, AlarmsResponse, AlarmType, Command } from "./types";
import type { StateBatch, StateView } from "./columns";
import { rulesForVersion } from "./migrations/old-rules";

/*
 * The rows of alarms in `meta`, one per active alarm, with an empty value:
 *
 *   "alarm", type (1 byte), member id (8 bytes, big endian)
 */
const PREFIX = utf8("alarm");
const TYPE_OFFSET = PREFIX.length;
const MEMBER_OFFSET = TYPE_OFFSET + 1;
const ROW_KEY_BYTES = MEMBER_OFFSET + 8;

/** These codes are stored, and members of different versions compare them. Never reuse or change one. */
const TYPE_CODES: Readonly<Record<AlarmType, number>> = { "no-space": 1, corrupt: 2 };

/** A change of the alarms in an apply batch. */
interface AlarmChange {
  readonly action: "activate" | "deactivate";
  readonly alarm: Alarm;
}

/**
 * The active alarms. They are replicated state and changed only by commands. There are few of them, so all
 * are kept in memory, in the order of their rows.
 */
export class Alarms {
  #active: readonly Alarm[];
  /** The changes of the current batch. */
  #changes: AlarmChange[] = [];

  constructor(view: StateView) {
    this.#active = storedAlarms(view);
  }

  /** Ordered by type and member. A returned list never changes. */
  get active(): readonly Alarm[] {
    return this.#active;
  }

  /** The number of changes in this batch. `encodedChanges` takes it as a position. */
  get changeCount(): number {
    return this.#changes.length;
  }

  ofType(type: AlarmType | undefined): readonly Alarm[] {
    return type === undefined ? this.#active : this.#active.filter((alarm) => alarm.type === type);
  }

  /**
   * Activates or deactivates an alarm.
   *
   * @returns The alarm that is now active or was deactivated; empty if nothing was active.
   */
  change({ action, type, memberId }: AlarmRequest): AlarmsResponse["alarms"] {
    if (type === undefined) return [];
    const existing = this.#active.find((alarm) => alarm.type === type && alarm.memberId === memberId);
    if (action === "activate" && existing !== undefined) return [existing];
    if (action === "deactivate" && existing === undefined) return [];
    const alarm = existing ?? { type, memberId };
    const others = this.#active.filter((other) => other !== existing);
    this.#active = action === "activate" ? [...others, alarm].sort(compareAlarms) : others;
    this.#changes.push({ action, alarm });
    return [alarm];
  }

  /** Returns the error if an active alarm forbids the command. */
  checkCommand(command: Command, membership: Membership): AlarmError | undefined {
    if (this.#active.length === 0) return undefined;
    if (this.#isCorrupt(membership) && changesData(command)) return { code: "corrupt-cluster" };
    if (this.ofType("no-space").length > 0 && addsData(command)) return { code: "no-space" };
    return undefined;
  }

  #isCorrupt(membership: Membership): boolean {
    const corrupt = this.ofType("corrupt");
    if (!rulesForVersion(membership.clusterVersion).toleratesCorruptMinority) return corrupt.length > 0;
    return !hasHealthyMajority(corrupt, membership);
  }

  /** The changes from position `from` on, in the form that the effect hash covers. */
  encodedChanges(from: number): Uint8Array {
    const changes = this.#changes.slice(from);
    if (changes.length === 0) return EMPTY_BYTES;
    const bytes = new Uint8Array(changes.length * ROW_KEY_BYTES);
    for (const [index, { action, alarm }] of changes.entries()) {
      bytes.set(rowKey(alarm), index * ROW_KEY_BYTES);
      bytes[index * ROW_KEY_BYTES] = action === "activate" ? 1 : 2;
    }
    return bytes;
  }

  /** Puts the changes into `batch`, and resets the list of changes. */
  flush(batch: StateBatch): void {
    for (const { action, alarm } of this.#changes) {
      if (action === "activate") batch.put("meta", rowKey(alarm), EMPTY_BYTES);
      else batch.del("meta", rowKey(alarm));
    }
    this.#changes = [];
  }
}

/**
 * True if the corrupt members are known and a majority of healthy ones is left. Corrupt members are fenced
 * and take no part, so writes are as safe as if these members were down. An alarm without a member id means
 * that no majority agrees on the state. Removed members don't count. With a witness, a healthy half is
 * enough.
 */
function hasHealthyMajority(
  corrupt: readonly Alarm[],
  { members, removed, configuration }: Membership,
): boolean {
  if (corrupt.length === 0) return true;
  const hasAlarm = (id: bigint): boolean => corrupt.some(({ memberId }) => memberId === id);
  const isKnown = ({ memberId }: Alarm): boolean =>
    members.some(({ id }) => id === memberId) || removed.some((id) => id === memberId);
  return corrupt.every(isKnown) && couldBeQuorum(configuration, (id) => !hasAlarm(id));
}

/**
 * True if a NOSPACE alarm refuses the command. As in etcd, a put counts even if it makes a value smaller, and
 * so does a transaction with a put anywhere.
 */
function addsData(command: Command): boolean {
  return (
    command.kind === "put" ||
    command.kind === "lease-grant" ||
    (command.kind === "txn" && mayPut(command.request))
  );
}

function changesData(command: Command): boolean {
  return !["alarm", "auth", "quota", "lease-checkpoint"].includes(command.kind);
}

function storedAlarms(view: StateView): Alarm[] {
  const alarms: Alarm[] = [];
  using rows = view.scan("meta", PREFIX, afterPrefix(PREFIX));
  for (let row = rows.next(); row !== undefined; row = rows.next()) alarms.push(decodeAlarmKey(row.key));
  return alarms;
}

function rowKey({ type, memberId }: Alarm): Uint8Array {
  const key = new Uint8Array(ROW_KEY_BYTES);
  key.set(PREFIX);
  key[TYPE_OFFSET] = TYPE_CODES[type];
  new DataView(key.buffer).setBigUint64(MEMBER_OFFSET, memberId);
  return key;
}

function decodeAlarmKey(key: Uint8Array): Alarm {
  invariant(key.length === ROW_KEY_BYTES, "the key of an alarm has a fixed size", { length: key.length });
  const code = key[TYPE_OFFSET];
  const type = (Object.keys(TYPE_CODES) as AlarmType[]).find((name) => TYPE_CODES[name] === code);
  invariant(type !== undefined, "an alarm is of a known type", { code });
  const memberId = new DataView(key.buffer, key.byteOffset).getBigUint64(MEMBER_OFFSET);
  return { type, memberId };
}

function compareAlarms(a: Alarm, b: Alarm): number {
  if (a.type !== b.type) return TYPE_CODES[a.type] - TYPE_CODES[b.type];
  return a.memberId < b.memberId ? -1 : 1;
}
