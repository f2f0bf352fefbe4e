import { lockCommand } from "./lock-command";

afterEach(() => jest.restoreAllMocks());

it.each([
  [["", "--", "true"], "The name of the lock is empty"],
  [["nightly", "--"], "The command after -- is missing"],
])("refuses %j, as from an unset variable", async (words, message) => {
  jest.replaceProperty(process, "argv", ["node", "quorate", ...words]);
  await expect(lockCommand("quorate").parseAsync(process.argv)).rejects.toThrow(message);
});
