import { runStateless, serveOneHistory } from "@quorate/service";
import { parseFanoutOptions } from "./options";
import { startFanout } from "./wiring";

runStateless("quorate-watch-fanout", parseFanoutOptions, (options, environment) =>
  serveOneHistory({}, environment, (binding) => startFanout(options, { ...environment, binding })),
);
