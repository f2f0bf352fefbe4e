import { hexId } from "@quorate/base";
import type { Alarm, CallOptions, QuorateClient } from "@quorate/client";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { fieldLines, jsonLine, table, type OutputFormat, textLines } from "../../output/output-format";
import { EMPTY_HEADER, printCall, type Renderer } from "../../connection/printed-call";

/** `quorate alarm list` and `quorate alarm disarm`. */
export function alarmCommand(render: Renderer<readonly Alarm[]> = renderAlarms): Command {
  const listCommand = clusterCommand("list")
    .description("show the active alarms")
    .action((flags: OutputFlags) => printCall(flags, (client, options) => client.alarms(options), render));
  const disarmCommand = clusterCommand("disarm")
    .description("deactivate all alarms, and show them")
    .action((flags: OutputFlags) =>
      printCall(flags, disarmAll, (alarms, format) => render(alarms, format, EMPTY_HEADER)),
    );
  return new Command("alarm")
    .description("show and deactivate alarms of the cluster")
    .addCommand(listCommand)
    .addCommand(disarmCommand);
}

async function disarmAll(client: QuorateClient, options: CallOptions): Promise<readonly Alarm[]> {
  const activeAlarms = await client.alarms(options);
  for (const alarm of activeAlarms) await client.disarm(alarm);
  return activeAlarms;
}

/** Writes a line for each alarm, as etcdctl does. */
export function renderAlarms(alarms: readonly Alarm[], format: OutputFormat): Uint8Array {
  switch (format) {
    case "json":
      return jsonLine({ alarms: alarms.map(({ type, memberId }) => ({ memberID: memberId, alarm: type })) });
    case "fields":
      return fieldLines(
        alarms.flatMap(({ type, memberId }): [string, string | bigint][] => [
          ["MemberID", memberId],
          ["AlarmType", type],
        ]),
      );
    case "table":
      return table(
        ["MEMBER", "ALARM"],
        alarms.map(({ type, memberId }) => [hexId(memberId), type]),
      );
    case "simple":
      return textLines(alarms.map(({ type, memberId }) => `memberID:${memberId} alarm:${type}`));
  }
}
