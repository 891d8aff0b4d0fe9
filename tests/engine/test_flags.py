"""Every flag in Pulumi's help is classified, so that a new way to select resources cannot get past the guards."""

import os
import re
import subprocess

import pytest

from talos_stacks.engine.flags import SELECTING_FLAGS, flag_names

CLASSES = {
    "makes an update partial": " ".join(SELECTING_FLAGS),
    "extends a selection": "--target-dependents --exclude-dependents",
    "replaces resources": "--replace",
    "changes what protection means": "--ignore-protect --exclude-protected",
    "skips the steps after a failure, or beyond a plan": "--continue-on-error --plan --strict",
    "hides the state from the program in a refresh or a destroy": "--run-program",
    "changes only the state": """
        --refresh -r --clear-pending-creates --import-pending-creates --skip-pending-creates --remove""",
    "chooses the stack and its config": """
        --stack -s --cwd -C --config -c --config-file --config-path --override-env --secrets-provider""",
    "changes how the same steps run": """
        --yes -y --skip-preview -f --preview-only --non-interactive --parallel -p --expect-no-changes --policy-pack
        --policy-pack-config --skip-config-validation --skip-plugin-pre-install --disable-integrity-checking
        --attach-debugger""",
    "changes only the output": """
        --color --debug -d --diff --emoji -e --fully-qualify-stack-names -Q --help -h --import-file --json -j --logflow
        --logtostderr --memprofilerate --message -m --neo --neo-task-on-failure --otel-traces --profiling --save-plan
        --show-config --show-full-output --show-policy-exceptions --show-policy-remediations --show-reads
        --show-replacement-steps --show-sames --show-secrets --suppress-outputs --suppress-permalink
        --suppress-progress --suppress-stream-logs --tracing --urns --verbose -v""",
    "runs the command in Pulumi Cloud": """
        --remote --remote-agent-pool-id --remote-env --remote-env-secret --remote-executor-image
        --remote-executor-image-password --remote-executor-image-username --remote-git-auth-access-token
        --remote-git-auth-password --remote-git-auth-ssh-private-key --remote-git-auth-ssh-private-key-path
        --remote-git-auth-username --remote-git-branch --remote-git-commit --remote-git-repo-dir
        --remote-inherit-settings --remote-pre-run-command --remote-skip-install-dependencies""",
}
FLAG = re.compile(r"^  (?:(-\w), | {4})(--[\w-]+)( \w+ )?", re.MULTILINE)


@pytest.mark.parametrize("command", ["preview", "up", "refresh", "destroy"])
def test_every_flag_in_the_help_is_classified(engine, tmp_path, command):
    settings = {"PULUMI_EXPERIMENTAL": "true", "PULUMI_SKIP_UPDATE_CHECK": "true", "PULUMI_HOME": str(tmp_path)}
    rows = FLAG.findall(subprocess.check_output([engine, command, "--help"], env=os.environ | settings, text=True))
    names = {name for short, long, _ in rows for name in (short, long) if name}
    assert {"--target", "-t", "--diff"} <= names
    assert names - set(" ".join(CLASSES.values()).split()) == set()
    for short, _, value in rows:
        if short:  # In a word such as -yt, the parser must know where a value starts.
            assert flag_names([f"{short}t"]) == ([short] if value else [short, "-t"])
