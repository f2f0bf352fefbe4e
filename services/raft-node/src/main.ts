import { loggerOptionsOf, startLog, memberDirectWay, optionsOfProcess, startTracing } from "@quorate/service";
import { NodeProcess } from "./node-process";
import { parseNodeOptions } from "./options";

const options = optionsOfProcess(parseNodeOptions);
const { name } = options;
const logger = startLog(loggerOptionsOf("raft-node", options));
const tracing = startTracing({ service: "quorate-raft-node", instance: name }, process.env);
const shortWay = memberDirectWay(options.directConnections, undefined, { logger });

void new NodeProcess(options, { logger, tracing, shortWay }).run();
