"""The ApplyConfiguration RPC: validation, apply modes, and when a change needs a reboot."""

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.machine_pb2 import ApplyConfiguration, ApplyConfigurationResponse
from talos_stacks.clients.talos.gen.machine_pb2 import ApplyConfigurationRequest as Request
from talos_stacks.machinery.go_formats import format_go_duration
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import configuration, partitions, releases
from talos_stacks.simulator.machine.api.dispatch import Call, has_maintenance_service
from talos_stacks.simulator.machine.apid import ADMIN
from talos_stacks.simulator.machine.assumed_hardware import assume_hardware
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.configuration import ConfigRejectedError, UnparsableError, needs_reboot
from talos_stacks.simulator.machine.settings import Settings

Mode = Request.Mode
_TRY_TIMEOUT = 60.0  # seconds until try mode reverts a configuration


async def apply_configuration(call: Call) -> ApplyConfigurationResponse:
    """Validate, choose the mode, persist and apply. Errors have the status codes that Talos returns."""
    session = call.session
    if session.applying.locked():
        raise GRPCError(Status.FAILED_PRECONDITION, "another apply configuration is already in progress")
    async with session.applying:
        if has_maintenance_service(session):
            return _apply_in_maintenance_service(session, call.request)
        return _apply(session, call)


def _apply_in_maintenance_service(session: BootSession, request: Request) -> ApplyConfigurationResponse:
    """Apply immediately in every accepted mode. The response has no mode set, which decodes as REBOOT."""
    if request.mode not in (Request.AUTO, Request.REBOOT, Request.TRY):
        name = Mode.Name(request.mode).lower().replace("_", "-")
        raise GRPCError(
            Status.UNIMPLEMENTED, f"apply configuration --mode='{name}' is not supported in maintenance mode"
        )
    text, settings, warnings = _validate(session, request)
    if request.dry_run:
        summary = "Dry run summary:\nNode is running in maintenance mode and does not have a config yet."
        return _response(Request.REBOOT, summary, warnings)
    _record(session, settings, Request.NO_REBOOT)
    _commit(session, request, Request.NO_REBOOT, text, settings)
    return _response(Request.REBOOT, "", warnings)


def _apply(session: BootSession, call: Call) -> ApplyConfigurationResponse:
    request: Request = call.request
    rebooting = session.applied_with_reboot and _minor(session) >= releases.APPLY_ONCE
    if rebooting or session.ended_with.done():
        raise GRPCError(
            Status.FAILED_PRECONDITION,
            "configuration was already applied and node is rebooting, "
            "cannot apply more configuration changes until next reboot",
        )
    if session.configured and ADMIN not in call.roles:
        raise GRPCError(Status.PERMISSION_DENIED, "not authorized")
    if request.mode != Request.TRY:
        session.try_mode.cancel()  # even for a dry run, and for a configuration that is rejected
    text, settings, warnings = _validate(session, request)
    mode, details = _resolve_mode(session, request.mode, text, settings)
    if request.dry_run:
        changes = configuration.diff(session.text, text) or "No changes."
        return _response(mode, f"Dry run summary:\n{details} (skipped in dry-run).\nConfig diff:\n\n{changes}", ())
    _record(session, settings, mode)
    if (request.mode, mode) == (Request.AUTO, Request.REBOOT):
        details += f": {_reboot_required_message(session, text)}"
    if mode == Request.TRY:
        timeout = format_go_duration(round(_try_seconds(request) * 1e9))
        details += f"\nThe config is applied in 'try' mode and will be automatically reverted back in {timeout}"
    _commit(session, request, mode, text, settings)
    return _response(mode, details, warnings)


def _validate(session: BootSession, request: Request) -> tuple[str, Settings, tuple[str, ...]]:
    try:
        text = request.data.decode()
        mode = "metal" if session.hardware.platform == "metal" else "cloud"
        settings, warnings = configuration.validate_config(text, session.entry.version, mode)
        assume_hardware(session.machine, settings, parse_shared(text, lenient=True))
        _check_install_disk(session, settings)
    except UnicodeDecodeError as error:
        raise GRPCError(Status.INVALID_ARGUMENT, "the configuration is not UTF-8 text") from error
    except ConfigRejectedError as error:
        session.record(JournalEvent.CONFIGURATION_REFUSED)
        raise _rejection(session, error) from error
    if not settings.complete and session.configured:
        raise GRPCError(
            Status.INVALID_ARGUMENT,
            "the applied machine configuration doesn't contain v1alpha1 config, "
            "did you mean to patch the machine config instead?",
        )
    return text, settings, warnings


def _check_install_disk(session: BootSession, settings: Settings) -> None:
    """Check a selector before the installation, but never a path (recordings maintenance-iso, controlplane-installed).

    The maintenance service also checks it on an installed machine (Talos v1.12.11, maintenance/server.go).
    """
    if session.hardware.preinstalled or (session.machine.disk.installed and not has_maintenance_service(session)):
        return
    if partitions.has_legacy_selector(settings) and not partitions.install_disk(settings, session.hardware):
        reason = f"no disks matched the expression: {partitions.install_selector(settings)}"
        raise ConfigRejectedError(f"1 error occurred:\n\t* v1alpha1.Config: 1 error occurred:\n\t* {reason}\n\n\n\n")


def _rejection(session: BootSession, error: ConfigRejectedError) -> GRPCError:
    if not has_maintenance_service(session):
        return GRPCError(Status.INVALID_ARGUMENT, str(error))
    if isinstance(error, UnparsableError):
        return GRPCError(Status.UNKNOWN, f"failed to parse config: {error}")
    return GRPCError(Status.INVALID_ARGUMENT, f"configuration validation failed: {error}")


def _resolve_mode(
    session: BootSession, requested: Mode.ValueType, text: str, settings: Settings
) -> tuple[Mode.ValueType, str]:
    never_reboots = _minor(session) >= releases.NEVER_REBOOTS
    reboot_paths = needs_reboot(session.settings, settings) if session.configured and not never_reboots else ()
    if session.configured and never_reboots and requested == Request.REBOOT:
        raise GRPCError(Status.UNIMPLEMENTED, "applying a configuration with a reboot is no longer supported")
    if not session.configured and requested == Request.REBOOT:
        requested = Request.NO_REBOOT
    if requested == Request.STAGED:
        return requested, "Staged configuration to be applied after the next reboot"
    if requested in (Request.TRY, Request.NO_REBOOT) and reboot_paths:
        raise GRPCError(Status.INVALID_ARGUMENT, _reboot_required_message(session, text))
    if requested == Request.REBOOT or (requested == Request.AUTO and reboot_paths):
        return Request.REBOOT, "Applied configuration with a reboot"
    return requested if requested == Request.TRY else Request.NO_REBOOT, "Applied configuration without a reboot"


def _minor(session: BootSession) -> int:
    return releases.minor(session.entry.version)


def _reboot_required_message(session: BootSession, text: str) -> str:
    return f"this config change can't be applied in immediate mode\ndiff:\n{configuration.diff(session.text, text)}"


def _commit(session: BootSession, request: Request, mode: Mode.ValueType, text: str, settings: Settings) -> None:
    if mode != Request.TRY:
        if session.machine.disk.installed and session.fault("full-disk"):
            raise GRPCError(Status.UNKNOWN, "error writing the configuration: no space left on device")
        session.persist_config(text)
    if mode == Request.TRY:
        session.try_mode.start(_try_seconds(request))
    if mode in (Request.TRY, Request.NO_REBOOT):
        session.configure(text, settings)
    if mode == Request.REBOOT:
        session.applied_with_reboot = True
        session.end("reboot")


def _try_seconds(request: Request) -> float:
    is_set = request.HasField("try_mode_timeout")
    return request.try_mode_timeout.ToTimedelta().total_seconds() if is_set else _TRY_TIMEOUT


def _record(session: BootSession, settings: Settings, mode: Mode.ValueType) -> None:
    session.record(
        JournalEvent.CONFIGURATION,
        mode=Mode.Name(mode),
        hostname=settings.hostname or "",
        addresses=list(settings.addresses),
        role=settings.role,
    )


def _response(mode: Mode.ValueType, details: str, warnings: tuple[str, ...]) -> ApplyConfigurationResponse:
    return ApplyConfigurationResponse(messages=[ApplyConfiguration(mode=mode, mode_details=details, warnings=warnings)])
