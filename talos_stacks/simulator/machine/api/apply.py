"""ApplyConfiguration: which configurations a machine takes, when it reboots for one, what it forgets."""

from typing import TYPE_CHECKING

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.machine_pb2 import (
    ApplyConfiguration,
    ApplyConfigurationRequest,
    ApplyConfigurationResponse,
)
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.api.dispatch import Call
from talos_stacks.simulator.machine.api.maintenance import has_maintenance_service
from talos_stacks.simulator.machine.api.roles import ADMIN
from talos_stacks.simulator.machine.configuration import RefusedError, UnparsableError, check, diff, needs_reboot
from talos_stacks.simulator.machine.settings import Settings

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

Request = ApplyConfigurationRequest
Mode = ApplyConfigurationRequest.Mode
_TRY_TIMEOUT = 60.0  # simulated seconds until a tried configuration is taken back


async def apply_configuration(call: Call) -> ApplyConfigurationResponse:
    """Check, decide on the mode, persist, take into use; refuses what Talos refuses with Talos's codes."""
    session = call.session
    if session.applying.locked():
        raise GRPCError(Status.FAILED_PRECONDITION, "another apply configuration is already in progress")
    async with session.applying:
        if has_maintenance_service(session):
            return _apply_in_maintenance_service(session, call.request)
        return _apply(session, call)


def _apply_in_maintenance_service(session: "Session", request: ApplyConfigurationRequest) -> ApplyConfigurationResponse:
    """Apply at once in each mode that is accepted. The answer names no mode, so it reads as REBOOT."""
    if request.mode not in (Request.AUTO, Request.REBOOT, Request.TRY):
        name = Mode.Name(request.mode).lower().replace("_", "-")
        raise GRPCError(
            Status.UNIMPLEMENTED, f"apply configuration --mode='{name}' is not supported in maintenance mode"
        )
    text, settings, warnings = _checked(session, request)
    if request.dry_run:
        summary = "Dry run summary:\nNode is running in maintenance mode and does not have a config yet."
        return _answer(Request.REBOOT, summary, warnings)
    _note(session, settings, Request.NO_REBOOT, dry=False)
    _take(session, request, Request.NO_REBOOT, text, settings)
    return _answer(Request.REBOOT, "", warnings)


def _apply(session: "Session", call: Call) -> ApplyConfigurationResponse:
    request: ApplyConfigurationRequest = call.request
    rebooting = session.applied_with_reboot and _minor(session) >= releases.APPLY_ONCE
    if rebooting or session.ending.done():
        raise GRPCError(
            Status.FAILED_PRECONDITION,
            "configuration was already applied and node is rebooting, "
            "cannot apply more configuration changes until next reboot",
        )
    if session.configured and ADMIN not in call.roles:
        raise GRPCError(Status.PERMISSION_DENIED, "not authorized")
    text, settings, warnings = _checked(session, request)
    mode, details = _mode(session, request.mode, text, settings)
    if request.mode != Request.TRY:
        session.try_mode.cancel()  # also when nothing else comes of it
    _note(session, settings, mode, request.dry_run)
    if request.dry_run:
        changes = diff(session.text, text) or "No changes."
        return _answer(mode, f"Dry run summary:\n{details} (skipped in dry-run).\nConfig diff:\n\n{changes}", ())
    if (request.mode, mode) == (Request.AUTO, Request.REBOOT):
        details += f": {_why(session, text)}"
    _take(session, request, mode, text, settings)
    return _answer(mode, details, warnings)


def _checked(session: "Session", request: ApplyConfigurationRequest) -> tuple[str, Settings, tuple[str, ...]]:
    try:
        text = request.data.decode()
        mode = "metal" if session.machine.hardware.platform == "metal" else "cloud"
        settings, warnings = check(text, session.entry.version, mode)
    except UnicodeDecodeError as error:
        raise GRPCError(Status.INVALID_ARGUMENT, "the configuration is not UTF-8 text") from error
    except RefusedError as error:
        session.machine.record("configuration-refused")
        raise _rejection(session, error) from error
    if not settings.complete and session.configured:
        raise GRPCError(
            Status.INVALID_ARGUMENT,
            "the applied machine configuration doesn't contain v1alpha1 config, "
            "did you mean to patch the machine config instead?",
        )
    return text, settings, warnings


def _rejection(session: "Session", error: RefusedError) -> GRPCError:
    if not has_maintenance_service(session):
        return GRPCError(Status.INVALID_ARGUMENT, str(error))
    if isinstance(error, UnparsableError):
        return GRPCError(Status.UNKNOWN, f"failed to parse config: {error}")
    return GRPCError(Status.INVALID_ARGUMENT, f"configuration validation failed: {error}")


def _mode(session: "Session", wanted: "Mode.ValueType", text: str, settings: Settings) -> "tuple[Mode.ValueType, str]":
    never = _minor(session) >= releases.NEVER_REBOOTS
    blocking = needs_reboot(session.settings, settings) if session.configured and not never else ()
    if session.configured and never and wanted == Request.REBOOT:
        raise GRPCError(Status.UNIMPLEMENTED, "applying a configuration with a reboot is no longer supported")
    if not session.configured and wanted == Request.REBOOT:
        wanted = Request.NO_REBOOT
    if wanted == Request.STAGED:
        return wanted, "Staged configuration to be applied after the next reboot"
    if wanted in (Request.TRY, Request.NO_REBOOT) and blocking:
        raise GRPCError(Status.INVALID_ARGUMENT, _why(session, text))
    if wanted == Request.REBOOT or (wanted == Request.AUTO and blocking):
        return Request.REBOOT, "Applied configuration with a reboot"
    if wanted == Request.TRY:
        return wanted, "Applied configuration without a reboot\nThe config is applied in 'try' mode"
    return Request.NO_REBOOT, "Applied configuration without a reboot"


def _minor(session: "Session") -> int:
    return releases.minor(session.entry.version)


def _why(session: "Session", text: str) -> str:
    return f"this config change can't be applied in immediate mode\ndiff:\n{diff(session.text, text)}"


def _take(
    session: "Session", request: ApplyConfigurationRequest, mode: "Mode.ValueType", text: str, settings: Settings
) -> None:
    if mode != Request.TRY:
        if session.machine.disk.installed and session.machine.fault("full-disk"):
            raise GRPCError(Status.UNKNOWN, "error writing the configuration: no space left on device")
        session.keep(text)
    if mode == Request.TRY:
        seconds = request.try_mode_timeout.ToTimedelta().total_seconds() if request.HasField("try_mode_timeout") else 0
        session.try_mode.start(seconds or _TRY_TIMEOUT)
    if mode in (Request.TRY, Request.NO_REBOOT):
        session.configure(text, settings)
    if mode == Request.REBOOT:
        session.applied_with_reboot = True
        session.end("reboot")


def _note(session: "Session", settings: Settings, mode: "Mode.ValueType", dry: bool) -> None:
    if not dry:
        session.machine.record(
            "configuration",
            mode=Request.Mode.Name(mode),
            hostname=settings.hostname or "",
            addresses=list(settings.addresses),
            role=settings.role,
        )


def _answer(mode: "Mode.ValueType", details: str, warnings: tuple[str, ...]) -> ApplyConfigurationResponse:
    return ApplyConfigurationResponse(messages=[ApplyConfiguration(mode=mode, mode_details=details, warnings=warnings)])
