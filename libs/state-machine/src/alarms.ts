import { afterPrefix, EMPTY_BYTES, invariant, utf8 } from "@quorate/base";
import { mayPut } from "@quorate/mvcc";
import { couldBeQuorum } from "@quorate/quorum";
import type { Membership } from "./membership/membership";
import type { Alarm, AlarmError, AlarmRequest, AlarmsResponse, AlarmType, Command } from "./types";
import type { StateBatch, StateView } from "./columns";
import { rulesForVersion } from "./migrations/old-rules";

/**
 * Each active alarm is a row in the column family `meta`, with an empty value and this key:
 *
 * "alarm", type (1 byte), member id (8 bytes, big endian)
 */
const ALARM_KEY_PREFIX = utf8("alarm");
const TYPE_OFFSET = ALARM_KEY_PREFIX.length;
const MEMBER_OFFSET = TYPE_OFFSET + 1;
const ALARM_ROW_KEY_BYTES = MEMBER_OFFSET + 8;

/**
 * The stored code of each alarm type. Members of different versions compare these codes, so never reuse or
 * change a code.
 */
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
  #activeAlarms: readonly Alarm[];
  /** The changes of the current batch. */
  #changes: AlarmChange[] = [];

  constructor(view: StateView) {
    this.#activeAlarms = loadAlarms(view);
  }

  /** The active alarms, ordered by type and member. A returned list is never modified. */
  get active(): readonly Alarm[] {
    return this.#activeAlarms;
  }

  /**
   * The number of alarm changes in the current apply batch. Pass it to `encodedChanges` later to get only the
   * changes made since.
   */
  get changeCount(): number {
    return this.#changes.length;
  }

  ofType(type: AlarmType | undefined): readonly Alarm[] {
    return type === undefined
      ? this.#activeAlarms
      : this.#activeAlarms.filter((alarm) => alarm.type === type);
  }

  /**
   * Activates or deactivates an alarm.
   *
   * @returns The alarm that is now active or was deactivated; empty if nothing was active.
   */
  change({ action, type, memberId }: AlarmRequest): AlarmsResponse["alarms"] {
    if (type === undefined) return [];
    const existing = this.#activeAlarms.find((alarm) => alarm.type === type && alarm.memberId === memberId);
    if (action === "activate" && existing !== undefined) return [existing];
    if (action === "deactivate" && existing === undefined) return [];
    const alarm = existing ?? { type, memberId };
    const others = this.#activeAlarms.filter((other) => other !== existing);
    this.#activeAlarms = action === "activate" ? [...others, alarm].sort(compareAlarms) : others;
    this.#changes.push({ action, alarm });
    return [alarm];
  }

  /** Returns the error if an active alarm forbids the command. */
  checkCommand(command: Command, membership: Membership): AlarmError | undefined {
    if (this.#activeAlarms.length === 0) return undefined;
    if (this.#isCorrupt(membership) && changesData(command)) return { code: "corrupt-cluster" };
    if (this.ofType("no-space").length > 0 && addsData(command)) return { code: "no-space" };
    return undefined;
  }

  #isCorrupt(membership: Membership): boolean {
    const corruptAlarms = this.ofType("corrupt");
    if (!rulesForVersion(membership.clusterVersion).toleratesCorruptMinority) return corruptAlarms.length > 0;
    return !hasHealthyMajority(corruptAlarms, membership);
  }

  /**
   * Encodes the alarm changes from position `firstChangeIndex` on, as input for the effect hash (the hash by
   * which members compare their applied changes).
   */
  encodedChanges(firstChangeIndex: number): Uint8Array {
    const changes = this.#changes.slice(firstChangeIndex);
    if (changes.length === 0) return EMPTY_BYTES;
    const bytes = new Uint8Array(changes.length * ALARM_ROW_KEY_BYTES);
    for (const [index, { action, alarm }] of changes.entries()) {
      bytes.set(rowKey(alarm), index * ALARM_ROW_KEY_BYTES);
      bytes[index * ALARM_ROW_KEY_BYTES] = action === "activate" ? 1 : 2;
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
 * True if writes may go on despite CORRUPT alarms: every alarm names a known member, and the healthy voters
 * are still a quorum. Corrupt members are fenced and neither vote nor serve, so writes are as safe as if
 * these members were down. An alarm without a member id means that no majority agrees on the state. Alarms of
 * removed members don't count. With a witness, half of the voters is enough.
 */
function hasHealthyMajority(
  corruptAlarms: readonly Alarm[],
  { members, removed, configuration }: Membership,
): boolean {
  if (corruptAlarms.length === 0) return true;
  const hasAlarm = (id: bigint): boolean => corruptAlarms.some(({ memberId }) => memberId === id);
  const namesKnownMember = ({ memberId }: Alarm): boolean =>
    members.some(({ id }) => id === memberId) || removed.some((id) => id === memberId);
  return corruptAlarms.every(namesKnownMember) && couldBeQuorum(configuration, (id) => !hasAlarm(id));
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

function loadAlarms(view: StateView): Alarm[] {
  const alarms: Alarm[] = [];
  using rows = view.scan("meta", ALARM_KEY_PREFIX, afterPrefix(ALARM_KEY_PREFIX));
  for (let row = rows.next(); row !== undefined; row = rows.next()) alarms.push(decodeAlarmKey(row.key));
  return alarms;
}

function rowKey({ type, memberId }: Alarm): Uint8Array {
  const key = new Uint8Array(ALARM_ROW_KEY_BYTES);
  key.set(ALARM_KEY_PREFIX);
  key[TYPE_OFFSET] = TYPE_CODES[type];
  new DataView(key.buffer).setBigUint64(MEMBER_OFFSET, memberId);
  return key;
}

function decodeAlarmKey(key: Uint8Array): Alarm {
  invariant(key.length === ALARM_ROW_KEY_BYTES, "the key of an alarm has a fixed size", {
    length: key.length,
  });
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
