import { DecodeError } from "../encoding/errors";
import { unsignedId, wireId } from "../encoding/int64";
import { decodeMessage, etcdserverpb } from "../encoding/messages";

const { ACTIVATE, DEACTIVATE } = etcdserverpb.AlarmRequest.AlarmAction;

export type AlarmType = "no-space" | "corrupt";

/** An alarm as etcd's API lists it. `memberId` is 0 if the member isn't known. */
export interface Alarm {
  readonly type: AlarmType;
  readonly memberId: bigint;
}

/**
 * A request that activates or deactivates an alarm. `type` is `undefined` if the client has named an unknown
 * alarm type.
 */
export interface AlarmRequest {
  readonly action: "activate" | "deactivate";
  readonly type: AlarmType | undefined;
  readonly memberId: bigint;
}

/** A client's request: read the alarms or change one. */
export type AlarmQuery =
  | { readonly action: "get"; readonly type: AlarmType | undefined }
  | (AlarmRequest & { readonly action: "activate" | "deactivate" });

/** The names that etcd shows for the alarm types. */
export const ALARM_NAMES: Readonly<Record<AlarmType, string>> = {
  "no-space": "NOSPACE",
  corrupt: "CORRUPT",
};

/**
 * Decodes etcd's `AlarmRequest`. An unknown action is read as GET, and an unknown alarm type as `undefined`.
 *
 * @throws {DecodeError}
 */
export function decodeAlarmQuery(bytes: Uint8Array): AlarmQuery {
  const message = decodeMessage("AlarmRequest", etcdserverpb.AlarmRequest, bytes);
  const type = alarmTypeFromWire(message.alarm);
  if (message.action !== ACTIVATE && message.action !== DEACTIVATE) return { action: "get", type };
  const action = message.action === ACTIVATE ? "activate" : "deactivate";
  return { action, type, memberId: unsignedId(message.memberID) };
}

/**
 * Decodes an alarm command in a log entry.
 *
 * @throws {DecodeError} Also if the request only reads alarms.
 */
export function decodeAlarmRequest(bytes: Uint8Array): AlarmRequest {
  const query = decodeAlarmQuery(bytes);
  if (query.action === "get") throw new DecodeError("AlarmRequest", "it changes no alarm");
  return query;
}

export function encodeAlarmRequest({ action, type, memberId }: AlarmRequest): Uint8Array {
  return etcdserverpb.AlarmRequest.encode({
    action: action === "activate" ? ACTIVATE : DEACTIVATE,
    memberID: wireId(memberId),
    alarm: alarmTypeToWire(type),
  }).finish();
}

export function wireAlarm({ type, memberId }: Alarm): etcdserverpb.AlarmMember.$Properties {
  return { memberID: wireId(memberId), alarm: alarmTypeToWire(type) };
}

/** Converts alarms from their protobuf form. Alarms of an unknown type are left out. */
export function alarmsFromWire(alarms: readonly etcdserverpb.AlarmMember.$Properties[]): Alarm[] {
  return alarms.flatMap((alarm) => {
    const type = alarmTypeFromWire(alarm.alarm ?? 0);
    return type === undefined ? [] : [{ type, memberId: unsignedId(alarm.memberID ?? 0) }];
  });
}

function alarmTypeToWire(type: AlarmType | undefined): etcdserverpb.AlarmType {
  if (type === undefined) return etcdserverpb.AlarmType.NONE;
  return type === "no-space" ? etcdserverpb.AlarmType.NOSPACE : etcdserverpb.AlarmType.CORRUPT;
}

function alarmTypeFromWire(wireAlarmType: number): AlarmType | undefined {
  if (wireAlarmType === etcdserverpb.AlarmType.NOSPACE) return "no-space";
  return wireAlarmType === etcdserverpb.AlarmType.CORRUPT ? "corrupt" : undefined;
}
