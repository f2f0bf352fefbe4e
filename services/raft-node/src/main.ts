import {
  instanceId,
  loggerOptionsOf,
  memberDirectWay,
  optionsOfProcess,
  parseUnlessShared,
  startLog,
  startTracing,
  warnOfSharedMetricsUrls,
} from "@quorate/service";
import { NodeProcess } from "./node-process";
import { parseNodeOptions } from "./options";

const { options, ignored } = optionsOfProcess(parseUnlessShared(parseNodeOptions));
const { name } = options;
const logger = startLog(loggerOptionsOf("raft-node", options), options.dataDir);
if (ignored !== undefined) warnOfSharedMetricsUrls(logger, ignored);
const tracing = startTracing({ service: "quorate-raft-node", instance: instanceId(name) }, process.env);
const shortWay = memberDirectWay(options.directConnections, undefined, { logger });

void new NodeProcess(options, { logger, tracing, shortWay }).run();
