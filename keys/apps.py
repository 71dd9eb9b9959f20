from django.apps import AppConfig
from django.db.models.signals import post_migrate, pre_migrate


class KeysConfig(AppConfig):
    name = "keys"
    verbose_name = "Keys"

    def ready(self) -> None:
        from django.contrib.auth.signals import user_logged_in, user_logged_out, user_login_failed

        from audit import names, services
        from keys import keystore_errors  # noqa: F401 - registers its counter
        from keys import names as own
        from keys.accounts.logins import login_failure_record, login_record, logout_record
        from keys.accounts.operators import OperatorGroups, RemovePasskeys
        from keys.address_book.decimals import TokenDecimals
        from keys.migrating import check_way_back, update_groups
        from keys.policies.attaching import PolicyOfKey, PolicyOfUser
        from keys.policies.call_decisions import CALLS
        from keys.policies.editing import RemoveRule
        from keys.policies.schedules import ChangeSchedule
        from keys.services.backup_decision import ShareBackup
        from keys.services.key_export import ExportHandler
        from keys.services.key_import import ImportHandler
        from keys.services.keygen import KeygenHandler
        from keys.services.reactivation import LetAct
        from keys.services.sign_handler import SignHandler
        from keys.services.users import NewApiKey
        from keys.sessions.handler import register
        from keys.shares.bans import LiftBans
        from keys.stopping import Start

        names.register(own.names)
        register(KeygenHandler())
        register(SignHandler())
        register(ImportHandler())
        register(ExportHandler())
        for decision_kind in (
            LiftBans(),
            LetAct(),
            ShareBackup(),
            Start(),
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
