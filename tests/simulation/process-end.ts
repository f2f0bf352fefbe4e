/** Thrown to end a process between two of its effects. */
export class ProcessEnd extends Error {
  override readonly name = "ProcessEnd";
  /** A member treats an error without a fatal code as the fault of one request, and would go on. */
  readonly code = "ERR_WORKER_OUT_OF_MEMORY";

  constructor(readonly powerLoss: boolean) {
    super("The process ends here");
  }
}
