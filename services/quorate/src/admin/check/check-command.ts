import {
  ConfigurationError,
  InformationRequest,
  ok,
  unknownVariables,
  variableWarnings,
  warning,
  type Finding,
  type Parser,
} from "@quorate/options";
import { parseGatewayOptions } from "@quorate/kv-gateway";
import { parseNodeOptions } from "@quorate/raft-node";
import { parseFanoutOptions } from "@quorate/watch-fanout";
import { Command } from "commander";
import { usageError } from "../../terminal/command-error";
import {
  parseMemberOptions,
  natsWeaknesses,
  serviceCheckPlan,
  gatewayCheckPlan,
  memberCheckPlan,
  nodeCheckPlan,
  type CheckPlan,
  runChecks,
} from "@quorate/member";
import { exitCodeOf, parseFindingsFormat, renderFindings } from "./check-output";
import { wholeNumber } from "../../terminal/whole-number";

const DEFAULT_SYNC_MS = 1000;

interface PlanWithFindings {
  readonly plan: CheckPlan;
  readonly findings: readonly Finding[];
}

/**
 * For each kind of process, a function that builds its check plan. It reads the options from the same flags,
 * variables and files as the process itself.
 */
const PLANNERS: Readonly<Record<CheckPlan["service"], (argv: readonly string[]) => PlanWithFindings>> = {
  member: (argv) => {
    const { options, warnings, choosesNatsPort } = parseMemberOptions(argv, process.env);
    const findings = warnings.map(optionWarning);
    for (const { flag, url, text, remedy } of options.natsUrl === undefined ? natsWeaknesses(options) : [])
      findings.push(warning(flag, { text: `${url} is INSECURE: ${text}`, remedy }));
    const plan = memberCheckPlan(options);
    // If the NATS port wasn't set explicitly, the member picks another one when it is busy. So that port
    // isn't checked.
    const listens = plan.listens.filter(({ url }) => !choosesNatsPort || url !== options.listenNatsUrl);
    return { plan: { ...plan, listens }, findings: [ok("options", "understood"), ...findings] };
  },
  "raft-node": planner(parseNodeOptions, nodeCheckPlan),
  "kv-gateway": planner(parseGatewayOptions, gatewayCheckPlan),
  "watch-fanout": planner(parseFanoutOptions, (options) => serviceCheckPlan("watch-fanout", options)),
};

/**
 * Builds `quorate check`. Its own options come first. The arguments after them are the process to check and
 * its flags.
 */
export function checkProgram(): Command {
  return new Command("check")
    .description(
      "preflight check of whether a process can start: [member|raft-node|kv-gateway|watch-fanout] and its flags",
    )
    .option("-o, --output <format>", "table or json", "table")
    .option(
      "--sync-ms <milliseconds>",
      "time for measuring the fsync latency of the disk; 0: no measurement",
      String(DEFAULT_SYNC_MS),
    )
    .allowUnknownOption()
    .passThroughOptions()
    .argument("[process and its flags...]")
    .action(async (args: readonly string[], flags: { readonly output: string; readonly syncMs: string }) => {
      const format = parseFindingsFormat(flags.output);
      const syncMs = wholeNumber("--sync-ms", flags.syncMs.trim() || "0", { max: 60_000 });
      const [first = ""] = args;
      const namesService = Object.keys(PLANNERS).includes(first);
      const service = namesService ? (first as CheckPlan["service"]) : "member";
      const { plan, findings } = buildPlan(service, namesService ? args.slice(1) : args);
      const all = [...findings, ...(await runChecks(plan, syncMs))];
      process.stdout.write(renderFindings(all, format));
      process.exitCode = exitCodeOf(all);
    });
}

/**
 * Builds the check plan of a process from its arguments.
 *
 * @throws {CommandError} The options are invalid. The exit code is 2, as it would be for the process itself.
 */
function buildPlan(service: CheckPlan["service"], argv: readonly string[]): PlanWithFindings {
  try {
    return PLANNERS[service](argv);
  } catch (error) {
    if (error instanceof ConfigurationError) throw usageError(error.message.split("\n"));
    if (error instanceof InformationRequest)
      throw usageError([`quorate check ${service} takes the flags below.`, ...error.text.split("\n")]);
    throw error;
  }
}

function planner<Options>(
  parse: Parser<Options>,
  planOf: (options: Options) => CheckPlan,
): (argv: readonly string[]) => PlanWithFindings {
  return (argv) => {
    const plan = planOf(parse(argv, process.env));
    const warnings = variableWarnings(unknownVariables(process.env, parse.variables));
    return { plan, findings: [ok("options", "understood"), ...warnings.map(optionWarning)] };
  };
}

function optionWarning(text: string): Finding {
  return warning("options", { text, remedy: "Remove it, unless another program needs it." });
}
