import type { ActorRef } from "@quorate/base";
import { decodeAlarmQuery } from "@quorate/wire";
import type { ReadCall, WriteCall } from "../../call/routed-call";
import type { ApiCalls } from "../api-calls";
import type { ApiMethod } from "../../call/api-method";

export interface AlarmApiDependencies {
  readonly calls: ApiCalls;
  readonly proposer: ActorRef<WriteCall>;
  readonly linearizableReader: ActorRef<ReadCall>;
}

/** `Maintenance.Alarm`: reads the cluster's alarms linearizably and changes them through the log. */
export class AlarmApi {
  constructor(private readonly dependencies: AlarmApiDependencies) {}

  readonly alarm: ApiMethod = (bytes, context, reply) =>
    this.dependencies.calls.checked(context, reply, () => {
      const { calls, proposer, linearizableReader } = this.dependencies;
      return decodeAlarmQuery(bytes).action === "get"
        ? calls.send(linearizableReader, "alarms", bytes, context, reply)
        : calls.send(proposer, "alarm", bytes, context, reply);
    });
}
