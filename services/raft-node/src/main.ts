import { toLoggerOptions, parseOptionsOrExit, unknownVariables, variableWarnings } from "@quorate/options";
import { createMemberDirectLink } from "@quorate/service";
import { instanceId, startLog, startTracing } from "@quorate/telemetry";
import { NodeProcess } from "./node-process";
import { parseNodeOptions } from "./options";

const options = parseOptionsOrExit(parseNodeOptions);
const { name } = options;
const logger = startLog(toLoggerOptions("raft-node", options), options.dataDir);
for (const text of variableWarnings(unknownVariables(process.env, parseNodeOptions.variables)))
  logger.warn(text);
const tracing = startTracing({ service: "quorate-raft-node", instance: instanceId(name) }, process.env);
const directLink = createMemberDirectLink(options.directConnections, undefined, { logger });

void new NodeProcess(options, { logger, tracing, directLink }).run();
