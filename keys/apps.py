from django.apps import AppConfig
from django.db.models.signals import post_migrate, pre_migrate


class KeysConfig(AppConfig):
    name = "keys"
    verbose_name = "Keys"

    def ready(self) -> None:
        from django.contrib.auth.signals import user_logged_in, user_logged_out, user_login_failed

        from audit import names, services
        from keys import names as own
        from keys.accounts.logins import login_failure_record, login_record, logout_record
        from keys.accounts.operators import OperatorGroups, RemovePasskeys
        from keys.address_book.decimals import TokenDecimals
        from keys.exports.backup_decision import ShareBackup
        from keys.exports.reactivation import LetAct
        from keys.exports.whole_key import ExportHandler
        from keys.keygen.handler import KeygenHandler
        from keys.keygen.importing import ImportHandler
        from keys.policies.attaching import PolicyOfKey, PolicyOfUser
        from keys.policies.call_decisions import CALLS
        from keys.policies.editing import RemoveRule
        from keys.policies.schedules import ChangeSchedule
        from keys.safeguards import keystore_errors  # noqa: F401 - registers its counter
        from keys.safeguards.migrating import check_way_back, update_groups
        from keys.safeguards.stopping import StartDecision
        from keys.sessions.handler import register
        from keys.shares.bans import LiftBans
        from keys.signing.handler import SignHandler
        from keys.users import NewApiKey

        names.register(own.names)
        register(KeygenHandler())
        register(SignHandler())
        register(ImportHandler())
        register(ExportHandler())
        for decision_kind in (
            LiftBans(),
            LetAct(),
            ShareBackup(),
            StartDecision(),
            NewApiKey(),
            OperatorGroups(),
            RemovePasskeys(),
            *CALLS,
            PolicyOfKey(),
            PolicyOfUser(),
            RemoveRule(),
            ChangeSchedule(),
            TokenDecimals(),
        ):
            services.register(decision_kind)
        pre_migrate.connect(check_way_back, sender=self)
        post_migrate.connect(update_groups, sender=self)
        user_logged_in.connect(login_record)
        user_logged_out.connect(logout_record)
        user_login_failed.connect(login_failure_record)
