import missing_checker

missing_checker.check()
