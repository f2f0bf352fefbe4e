import { runStateless } from "@quorate/service";
import { parseFanoutOptions } from "./options";
import { startFanout } from "./wiring";

runStateless("quorate-watch-fanout", parseFanoutOptions, startFanout);
