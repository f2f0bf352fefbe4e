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
import { parseWholeNumber } from "../../terminal/whole-number";

const DEFAULT_FSYNC_MEASUREMENT_MS = 1000;

interface PlanWithFindings {
  /** The list of what must be checked for the process. */
  readonly plan: CheckPlan;
  /** What was already found while the process's options were parsed. */
  readonly findings: readonly Finding[];
}

/**
 * For each kind of process, a function that lists what `quorate check` must check. Each function reads the
 * options from the same flags, variables and files as the process itself.
 */
const CHECK_PLANNERS: Readonly<Record<CheckPlan["service"], (argv: readonly string[]) => PlanWithFindings>> =
  {
    member: (argv) => {
      const { options, warnings, choosesNatsPort } = parseMemberOptions(argv, process.env);
      const findings = warnings.map(optionWarning);
      for (const { flag, url, text, remedy } of options.natsUrl === undefined ? natsWeaknesses(options) : [])
        findings.push(warning(flag, { text: `${url} is INSECURE: ${text}`, remedy }));
      const plan = memberCheckPlan(options);
      // If the NATS port wasn't set explicitly and is busy, the member picks another port. So the default
      // NATS port isn't checked.
      const listenAddresses = plan.listenAddresses.filter(
        ({ url }) => !choosesNatsPort || url !== options.listenNatsUrl,
      );
      return { plan: { ...plan, listenAddresses }, findings: [ok("options", "understood"), ...findings] };
    },
    "raft-node": createCheckPlanner(parseNodeOptions, nodeCheckPlan),
    "kv-gateway": createCheckPlanner(parseGatewayOptions, gatewayCheckPlan),
    "watch-fanout": createCheckPlanner(parseFanoutOptions, (options) =>
      serviceCheckPlan("watch-fanout", options),
    ),
  };

/**
 * Builds `quorate check`. The command's own options come first. The remaining arguments are the process to
 * check and that process's flags.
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
      String(DEFAULT_FSYNC_MEASUREMENT_MS),
    )
    .allowUnknownOption()
    .passThroughOptions()
    .argument("[process and its flags...]")
    .action(async (args: readonly string[], flags: { readonly output: string; readonly syncMs: string }) => {
      const format = parseFindingsFormat(flags.output);
      const fsyncMeasurementMs = parseWholeNumber("--sync-ms", flags.syncMs.trim() || "0", { max: 60_000 });
      const [firstArg = ""] = args;
      const startsWithServiceName = Object.keys(CHECK_PLANNERS).includes(firstArg);
      const service = startsWithServiceName ? (firstArg as CheckPlan["service"]) : "member";
      const { plan, findings } = buildPlan(service, startsWithServiceName ? args.slice(1) : args);
      const allFindings = [...findings, ...(await runChecks(plan, fsyncMeasurementMs))];
      process.stdout.write(renderFindings(allFindings, format));
      process.exitCode = exitCodeOf(allFindings);
    });
}

/**
 * Builds the check plan of a process from its arguments.
 *
 * @throws {CommandError} The options are invalid. The exit code is 2, as it would be for the process itself.
 */
function buildPlan(service: CheckPlan["service"], argv: readonly string[]): PlanWithFindings {
  try {
    return CHECK_PLANNERS[service](argv);
  } catch (error) {
    if (error instanceof ConfigurationError) throw usageError(error.message.split("\n"));
    if (error instanceof InformationRequest)
      throw usageError([`quorate check ${service} takes the flags below.`, ...error.text.split("\n")]);
    throw error;
  }
}

function createCheckPlanner<Options>(
  parseOptions: Parser<Options>,
  buildCheckPlan: (options: Options) => CheckPlan,
): (argv: readonly string[]) => PlanWithFindings {
  return (argv) => {
    const plan = buildCheckPlan(parseOptions(argv, process.env));
    const warnings = variableWarnings(unknownVariables(process.env, parseOptions.variables));
    return { plan, findings: [ok("options", "understood"), ...warnings.map(optionWarning)] };
  };
}

function optionWarning(text: string): Finding {
  return warning("options", { text, remedy: "Remove it, unless another program needs it." });
}
