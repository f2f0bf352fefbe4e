import { runStateless, serveOneCluster } from "@quorate/service";
import { parseFanoutOptions } from "./options";
import { startFanout } from "./wiring";

runStateless("quorate-watch-fanout", parseFanoutOptions, (options, environment) =>
  serveOneCluster({}, environment, (binding) => startFanout(options, { ...environment, binding })),
);
