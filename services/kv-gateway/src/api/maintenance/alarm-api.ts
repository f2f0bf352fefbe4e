import type { ActorRef } from "@quorate/base";
import { decodeAlarmQuery } from "@quorate/protocol";
import type { ReadCall, WriteCall } from "../../call/routed-call";
import type { ApiCalls } from "../api-calls";
import type { ApiMethod } from "../../call/api-method";

/** `Maintenance.Alarm`: reads the cluster's alarms linearizably and changes them through the log. */
export function alarmMethod(
  calls: ApiCalls,
  proposer: ActorRef<WriteCall>,
  linearizableReader: ActorRef<ReadCall>,
): ApiMethod {
  return (bytes, context, done) =>
    calls.runChecked(context, done, () =>
      decodeAlarmQuery(bytes).action === "get"
        ? calls.send(linearizableReader, "alarms", bytes, context, done)
        : calls.send(proposer, "alarm", bytes, context, done),
    );
}
