/**
 * Collects the warnings of the process during each test of a suite.
 *
 * @returns A function that returns their texts.
 */
export function collectWarnings(): () => string[] {
  let spy: jest.SpyInstance;
  beforeEach(() => (spy = jest.spyOn(process, "emitWarning").mockImplementation(() => undefined)));
  afterEach(() => spy.mockRestore());
  return () => spy.mock.calls.map(([text]: unknown[]) => String(text));
}
