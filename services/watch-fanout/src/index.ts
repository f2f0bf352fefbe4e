export { Fanout, type FanoutDependencies, type FanoutOptions } from "./fanout";
export { FANOUT_SETTINGS, parseFanoutOptions, type FanoutProcessOptions } from "./options";
export { startFanout, type RunningFanout } from "./wiring";
