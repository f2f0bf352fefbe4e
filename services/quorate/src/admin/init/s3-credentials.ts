import { devNull } from "node:os";
import { isDeepStrictEqual } from "node:util";
import { readS3Profile } from "@quorate/backup";
import { messageOf } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import { CommandError, usageError } from "../../terminal/command-error";

const CREDENTIALS_FILE_BYTES_MAX = 2 ** 20;

/**
 * Returns the text of an AWS credentials file for the cluster's machines. The text has only the profile
 * `default`, because the machines must not get the user's other profiles.
 *
 * @param earlierFile The credentials file that an earlier run of `quorate init` wrote. Its text is returned
 *   unchanged if it has the same settings.
 * @throws {CommandError} The file can't be read, or lacks that profile.
 */
export async function readS3Credentials(credentialsFile: string, earlierFile: string): Promise<string> {
  // Check that the file is readable first, because the AWS loader treats an unreadable file as empty.
  await readSmallFileAsync(credentialsFile, CREDENTIALS_FILE_BYTES_MAX).catch((cause: unknown) => {
    throw new CommandError(`Can't read --s3-credentials: ${messageOf(cause)}.`, 1, { cause });
  });
  const [profile, earlierProfile] = await Promise.all(
    [credentialsFile, earlierFile].map((filepath) =>
      readS3Profile({ filepath, configFilepath: devNull }, "default"),
    ),
  );
  if (!profile?.["aws_access_key_id"] || !profile["aws_secret_access_key"])
    throw usageError(
      `${credentialsFile} needs the line [default], followed by aws_access_key_id and aws_secret_access_key.`,
    );
  if (isDeepStrictEqual(profile, earlierProfile)) return String(await readSmallFileAsync(earlierFile));
  const lines = Object.entries(profile).map(([name, value]) => `${name} = ${value}\n`);
  return `[default]\n${lines.join("")}`;
}
