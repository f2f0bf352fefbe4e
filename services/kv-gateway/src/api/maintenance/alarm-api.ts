import type { ActorRef } from "@quorate/base";
import { decodeAlarmQuery } from "@quorate/wire";
import type { ReadCall, WriteCall } from "../../call/routed-call";
import type { ApiCalls } from "../api-calls";
import type { ApiMethod } from "../../call/api-method";

/** `Maintenance.Alarm`: reads the cluster's alarms linearizably and changes them through the log. */
export class AlarmApi {
  constructor(
    private readonly calls: ApiCalls,
    private readonly proposer: ActorRef<WriteCall>,
    private readonly linearizableReader: ActorRef<ReadCall>,
  ) {}

  readonly alarm: ApiMethod = (bytes, context, done) =>
    this.calls.checked(context, done, () => {
      return decodeAlarmQuery(bytes).action === "get"
        ? this.calls.send(this.linearizableReader, "alarms", bytes, context, done)
        : this.calls.send(this.proposer, "alarm", bytes, context, done);
    });
}
