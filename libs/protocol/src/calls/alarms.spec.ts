import {
  alarmsFromWire,
  decodeAlarmQuery,
  decodeAlarmRequest,
  encodeAlarmRequest,
  wireAlarm,
} from "./alarms";
import { DecodeError } from "../encoding/errors";
import { etcdserverpb } from "../encoding/messages";

const LARGEST = 2n ** 64n - 1n;

describe("alarm requests", () => {
  it.each(["activate", "deactivate"] as const)("can %s an alarm, with ids of all 64 bits", (action) => {
    for (const type of ["no-space", "corrupt", undefined] as const) {
      const request = { action, type, memberId: LARGEST };
      expect(decodeAlarmRequest(encodeAlarmRequest(request))).toEqual(request);
    }
  });

  it("get all alarms if they are empty, or those of one type", () => {
    expect(decodeAlarmQuery(new Uint8Array(0))).toEqual({ action: "get", type: undefined });
    const corrupt = etcdserverpb.AlarmRequest.encode({ alarm: etcdserverpb.AlarmType.CORRUPT }).finish();
    expect(decodeAlarmQuery(corrupt)).toEqual({ action: "get", type: "corrupt" });
  });

  it("are refused in the log if they only read", () => {
    expect(() => decodeAlarmRequest(new Uint8Array(0))).toThrow(DecodeError);
  });

  it("change nothing if their type is unknown", () => {
    const bytes = etcdserverpb.AlarmRequest.encode({
      action: 1,
      alarm: 9 as etcdserverpb.AlarmType,
    }).finish();
    expect(decodeAlarmRequest(bytes)).toEqual({ action: "activate", type: undefined, memberId: 0n });
  });
});

describe("alarms", () => {
  it("are decoded as they were encoded, except unknown types", () => {
    const alarms = [
      { type: "no-space", memberId: LARGEST },
      { type: "corrupt", memberId: 0n },
    ] as const;
    expect(
      alarmsFromWire([...alarms.map(wireAlarm), { memberID: 1, alarm: 9 as etcdserverpb.AlarmType }]),
    ).toEqual(alarms);
  });
});
