export {
  findNatsServer,
  findProgram,
  natsServerInstallHint,
  pathDirectories,
  searchedDirectories,
} from "./find-program";
export { acceptsConnections, parseHostAndPort, freePort, PortReservations, isPortFree } from "./ports";
export { RestartPolicy } from "./restart-policy";
export { SupervisedProcess, type Exit, type LaunchOptions, type ProcessStatus } from "./supervised-process";
export { processActivity, type ProcessActivity } from "./process-activity";
